package node_test

import (
	"reflect"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/sidecar/node"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// outcome is what becomes of a nested request.
type outcome string

const (
	shares   outcome = "shares"
	waits    outcome = "waits"
	rejected outcome = "rejected"
	sent     outcome = "sent" // the authority decides, with every option
)

// nestedCase is a request inside a detached hold. busy says that another nested request has the lease.
type nestedCase struct {
	outer, inner requestOption
	busy         bool
	protected    bool // no request can supersede the lease
	want         outcome
	says         string
}

func withOperation(op lease.Operation) requestOption {
	return func(r *node.Request) { r.Operation = op }
}
func withMode(m lease.Mode) requestOption           { return func(r *node.Request) { r.Mode = m } }
func withExpectedEpoch(e epoch.Epoch) requestOption { return func(r *node.Request) { r.Expected = &e } }
func withReservation(id string) requestOption       { return func(r *node.Request) { r.Reservation = id } }
func withKeepFor(d time.Duration) requestOption     { return func(r *node.Request) { r.KeepFor = d } }
func withIfKept(r *node.Request)                    { r.IfKept = true }
func withFence(r *node.Request)                     { r.Options.Fenced = true }
func withConfinement(r *node.Request)               { r.Confined = true }

func combineOptions(one, other requestOption) requestOption {
	return func(r *node.Request) {
		one(r)
		other(r)
	}
}

// nestedCases has the fields of a request that can change a decision.
var nestedCases = map[string][]nestedCase{
	"Scope":    {{inner: withScope("db"), want: sent}},
	"More":     {{inner: func(r *node.Request) { r.More = []node.ScopeRequest{{Scope: environmentScope("db")}} }, want: sent}},
	"Units":    {{inner: func(r *node.Request) { r.Units = 1 }, want: shares}, {inner: func(r *node.Request) { r.Units = 2 }, want: sent}},
	"Purpose":  {{inner: func(r *node.Request) { r.Purpose = lease.Reconcile }, want: sent}},
	"Heir":     {{inner: func(r *node.Request) { r.Heir = true }, want: sent}},
	"UID":      {{inner: func(r *node.Request) { r.UID++ }, want: sent}},
	"Expected": {{inner: withExpectedEpoch(7), want: shares}, {inner: withExpectedEpoch(6), want: rejected, says: "expected_version 6"}},
	"Wait":     {{busy: true, want: waits}, {inner: withoutWait, busy: true, want: rejected, says: "the scope is busy"}},
	"Reservation": {
		{outer: withReservation("a"), inner: withReservation("a"), want: shares},
		{outer: withReservation("a"), inner: withReservation("b"), want: rejected, says: "reservation b"},
	},
	"Ordinal": {
		{outer: withOrdinal(42), inner: withOrdinal(42), want: shares},
		{outer: withOrdinal(42), inner: withOrdinal(43), want: rejected, says: "ordinal 43"},
		{inner: withOrdinal(41), want: rejected, says: "give the option to `forgeyard acquire`"},
		{
			outer: combineOptions(withOrdinal(41), withOperation(lease.OpRollback)),
			inner: withOrdinal(41),
			want:  rejected,
			says:  "is a rollback",
		},
		{
			outer: combineOptions(withOrdinal(41), withOperation(lease.OpRollback)),
			inner: combineOptions(withOrdinal(41), withOperation(lease.OpRollback)),
			want:  shares,
		},
	},
	"Operation": {
		{inner: withOperation("deploy"), want: shares},
		{outer: withOperation(lease.OpPublish), inner: withOperation(lease.OpMigration), want: shares},
		{inner: withOperation(lease.OpMigration), protected: true, want: shares},
		{inner: withOperation(lease.OpMigration), want: rejected, says: "operation migration"},
	},
	"Mode": {
		{inner: withMode(lease.ModeCancelPrevious), want: shares},
		{inner: withMode(lease.ModeCancelPrevious), busy: true, want: rejected, says: "cannot be replaced"},
		{inner: withMode(lease.ModeRejectNew), busy: true, want: rejected, says: "the scope is busy"},
		{inner: withMode(lease.ModeLatest), busy: true, want: waits}, // it replaces no request of its own pipeline
		{inner: withMode(lease.ModeAllowParallel), busy: true, want: waits},
	},
	"KeepFor": {
		{outer: withKeepFor(time.Hour), inner: withKeepFor(time.Hour), want: shares},
		{outer: withKeepFor(time.Hour), inner: withKeepFor(time.Minute), want: rejected, says: "keep_for 1m"},
		{
			outer: func(r *node.Request) { r.KeepFor, r.Binding = time.Hour, node.Binding{Stream: true} },
			inner: withKeepFor(time.Hour),
			want:  rejected,
			says:  "keep_for 1h",
		},
	},
	"KeepsDespiteFailure": {
		{outer: withKeepDespiteFailure, inner: withKeepDespiteFailure, want: shares},
		{outer: withKeepFor(time.Hour), inner: withKeepDespiteFailure, want: rejected, says: "keep_despite_failure"},
	},
	"IfKept": {{outer: withIfKept, inner: withIfKept, want: shares}, {inner: withIfKept, want: rejected, says: "if_kept"}},
	"Confined": {
		{inner: withConfinement, want: shares},
		{outer: withConfinement, inner: withConfinement, want: shares},
		{outer: withConfinement, want: rejected, says: "--confine"},
	},
	"Options":  {{inner: withIgnorableOption, want: shares}, {outer: withIgnorableOption, want: shares}, {outer: withFence, want: shares}},
	"Patient":  {{inner: func(r *node.Request) { r.Patient = true }, busy: true, want: waits}},
	"Override": {{inner: func(r *node.Request) { r.Override = "hotfix" }, want: shares}}, // no freeze stops a holder
}

// otherFields has the fields that a shared lease does not concern, or that another test shows.
var otherFields = map[string]string{
	"Parent": "TestFC33_OnlyProvenNestingSharesALease", "Callers": "the same", "Job": "the same", "Lineage": "the same",
	"Priority":   "TestFC33_NestedRequestsTakeTurns",
	"ConfinedBy": "it shares no lease: TestJob_HasTheLeasesInsideAndAroundARun",
	"Labels":     "it shares no lease: TestAnAcquiredDeviceKeepsItsLabelsThroughARestart",
	"CheckFor":   "it goes with the purpose reconcile, which shares no lease of a job",
	"Holder":     "each hold has its own", "Binding": "the same", "CommandID": "the same", "Grace": "the same",
	"Claims": "only the authority makes offers", "Waited": "only the queues of the authority replace requests",
	"IsController":  "each hold has its own",
	"FromCLI":       "each hold has its own",
	"ReportsBypass": "the run around it reports for both",
	"LockOnly":      "each hold has its own",
	"ShareDevices":  "TestShareDevices_UsesTheDevicesOfTheJobInTurn",
	"Ticket":        "each hold has its own",
	"FormerRequest": "it names a position in the queues of the authority",
	"Origin":        "it describes a lease to operators, and decides nothing", "Trace": "it decides nothing",
}

func TestEachOptionOfANestedRequestIsHonouredOrRejected(t *testing.T) {
	t.Parallel()
	for _, f := range reflect.VisibleFields(reflect.TypeFor[node.Request]()) {
		if !f.Anonymous && otherFields[f.Name] == "" {
			require.NotEmpty(t, nestedCases[f.Name], "Request.%s: honour or reject it in checkSharedOptions, and add a case", f.Name)
		}
	}
	for field, cases := range nestedCases {
		for i, c := range cases {
			for _, restarts := range []bool{false, true} {
				got, detail := c.runCase(setup(t), restarts)
				require.Equal(t, c.want, got, "%s %d, restart: %t: %s", field, i, restarts, detail)
				require.Contains(t, detail, c.says, "%s %d", field, i)
			}
		}
	}
}

func (c nestedCase) runCase(b *testBed, restarts bool) (outcome, string) {
	orNone := func(c requestOption) requestOption {
		if c == nil {
			return func(*node.Request) {}
		}
		return c
	}
	b.supersedable = !c.protected
	outer, l := b.acquireWith(withLineage("p"), withDetach, orNone(c.outer))
	if c.busy {
		b.startWith(withParent(outer))
	}
	if restarts {
		b.restartWith(l)
	}
	inner := b.startWith(withParent(outer), orNone(c.inner))
	n := b.notices[inner]
	switch {
	case b.hasPending(isAcquire):
		return sent, n.Detail
	case n.Final:
		return rejected, n.Detail
	case n.State == ownership.Owned:
		return shares, n.Detail
	default:
		return waits, n.Detail
	}
}

var succeeded = node.Ending{Succeeded: true}

func TestAStepRecordsTheOrdinalOnlyIfItHasAskedForIt(t *testing.T) {
	t.Parallel()
	for name, endJob := range map[string]func(*testBed, ownership.Key){
		"the job fails":    func(b *testBed, job ownership.Key) { b.applyEvent(node.Release{Hold: job}) },
		"its time is over": func(b *testBed, _ ownership.Key) { b.advanceClock(time.Second) },
	} {
		for _, own := range []uint64{0, 42} {
			for _, stepIsLast := range []bool{false, true} {
				b := setup(t)
				detachForASecond := func(r *node.Request) { r.Binding = node.Binding{Detach: time.Second} }
				job, l := b.acquireWith(withLineage("p"), withOrdinal(42), detachForASecond)
				step := b.startWith(withParent(job), withOrdinal(own))
				b.restartWith(l)
				if stepIsLast {
					endJob(b, job)
					b.applyEvent(node.Release{Hold: step, Ending: succeeded})
				} else {
					b.applyEvent(node.Release{Hold: step, Ending: succeeded})
					b.applyEvent(node.Abandon{Hold: b.startWith(withParent(job))}) // a later step fails
					b.restartWith(l)
					endJob(b, job)
				}
				release := b.takeMessage(isRelease).Command.Release
				require.Equal(t, own != 0, release.Succeeded, "%s, ordinal %d, last: %t", name, own, stepIsLast)
			}
		}
	}
}

func TestTheSuccessOfAJobWaitsForItsLastStep(t *testing.T) {
	t.Parallel()
	b := setup(t)
	job, _ := b.acquireWith(withOrdinal(42))
	step := b.startWith(withParent(job))
	b.applyEvent(node.Release{Hold: job, Ending: succeeded})
	b.applyEvent(node.Release{Hold: step})
	require.True(t, b.takeMessage(isRelease).Command.Release.Succeeded)
}

func TestARestartSendsTheReleaseWithItsSuccess(t *testing.T) {
	t.Parallel()
	b := setup(t)
	job, l := b.acquireWith(withOrdinal(42))
	b.applyEvent(node.Release{Hold: job, Ending: succeeded})
	b.restartWith(l) // before the release has arrived
	require.True(t, b.takeMessage(isRelease).Command.Release.Succeeded)
}
