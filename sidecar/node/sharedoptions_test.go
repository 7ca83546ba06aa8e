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
	outer, inner change
	busy         bool
	protected    bool // no request can supersede the lease
	want         outcome
	says         string
}

func operation(op lease.Operation) change { return func(r *node.Request) { r.Operation = op } }
func mode(m lease.Mode) change            { return func(r *node.Request) { r.Mode = m } }
func expects(e epoch.Epoch) change        { return func(r *node.Request) { r.Expected = &e } }
func reserved(id string) change           { return func(r *node.Request) { r.Reservation = id } }
func keepFor(d time.Duration) change      { return func(r *node.Request) { r.KeepFor = d } }
func ifKept(r *node.Request)              { r.IfKept = true }
func confined(r *node.Request)            { r.Confined = true }

func both(one, other change) change { return func(r *node.Request) { one(r); other(r) } }

// nestedCases has the fields of a request that can change a decision.
var nestedCases = map[string][]nestedCase{
	"Scope":    {{inner: on("db"), want: sent}},
	"More":     {{inner: func(r *node.Request) { r.More = []node.Ask{{Scope: environment("db")}} }, want: sent}},
	"Units":    {{inner: func(r *node.Request) { r.Units = 1 }, want: shares}, {inner: func(r *node.Request) { r.Units = 2 }, want: sent}},
	"Purpose":  {{inner: func(r *node.Request) { r.Purpose = lease.Reconcile }, want: sent}},
	"Heir":     {{inner: func(r *node.Request) { r.Heir = true }, want: sent}},
	"UID":      {{inner: func(r *node.Request) { r.UID++ }, want: sent}},
	"Expected": {{inner: expects(7), want: shares}, {inner: expects(6), want: rejected, says: "expected_version 6"}},
	"Wait":     {{busy: true, want: waits}, {inner: impatient, busy: true, want: rejected, says: "the scope is busy"}},
	"Reservation": {
		{outer: reserved("a"), inner: reserved("a"), want: shares},
		{outer: reserved("a"), inner: reserved("b"), want: rejected, says: "reservation b"},
	},
	"Ordinal": {
		{outer: ordinal(42), inner: ordinal(42), want: shares},
		{outer: ordinal(42), inner: ordinal(43), want: rejected, says: "ordinal 43"},
		{inner: ordinal(41), want: rejected, says: "give the option to `forgeyard acquire`"},
		{outer: both(ordinal(41), operation(lease.OpRollback)), inner: ordinal(41), want: rejected, says: "is a rollback"},
		{outer: both(ordinal(41), operation(lease.OpRollback)), inner: both(ordinal(41), operation(lease.OpRollback)), want: shares},
	},
	"Operation": {
		{inner: operation("deploy"), want: shares},
		{outer: operation(lease.OpPublish), inner: operation(lease.OpMigration), want: shares},
		{inner: operation(lease.OpMigration), protected: true, want: shares},
		{inner: operation(lease.OpMigration), want: rejected, says: "operation migration"},
	},
	"Mode": {
		{inner: mode(lease.ModeCancelPrevious), want: shares},
		{inner: mode(lease.ModeCancelPrevious), busy: true, want: rejected, says: "cannot be replaced"},
		{inner: mode(lease.ModeRejectNew), busy: true, want: rejected, says: "the scope is busy"},
		{inner: mode(lease.ModeLatest), busy: true, want: waits}, // it replaces no request of its own pipeline
		{inner: mode(lease.ModeAllowParallel), busy: true, want: waits},
	},
	"KeepFor": {
		{outer: keepFor(time.Hour), inner: keepFor(time.Hour), want: shares},
		{outer: keepFor(time.Hour), inner: keepFor(time.Minute), want: rejected, says: "keep_for 1m"},
		{outer: func(r *node.Request) { r.KeepFor, r.Binding = time.Hour, node.Binding{Stream: true} }, inner: keepFor(time.Hour), want: rejected, says: "keep_for 1h"},
	},
	"IfKept":   {{outer: ifKept, inner: ifKept, want: shares}, {inner: ifKept, want: rejected, says: "if_kept"}},
	"Confined": {{inner: confined, want: shares}, {outer: confined, inner: confined, want: shares}, {outer: confined, want: rejected, says: "--confine"}},
	"Patient":  {{inner: func(r *node.Request) { r.Patient = true }, busy: true, want: waits}},
	"Override": {{inner: func(r *node.Request) { r.Override = "hotfix" }, want: shares}}, // no freeze stops a holder
}

// otherFields has the fields that a shared lease does not concern, or that another test shows.
var otherFields = map[string]string{
	"Parent": "TestFC33_OnlyProvenNestingSharesALease", "Callers": "the same", "Job": "the same", "Lineage": "the same",
	"Priority": "TestFC33_NestedRequestsTakeTurns",
	"Labels":   "it shares no lease: TestAnAcquiredDeviceKeepsItsLabelsThroughARestart",
	"CheckFor": "it goes with the purpose reconcile, which shares no lease of a job",
	"Holder":   "each hold has its own", "Binding": "the same", "CommandID": "the same", "Grace": "the same",
	"Claims": "only the authority makes offers", "Waited": "only the queues of the authority replace requests",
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
				got, detail := c.play(setup(t), restarts)
				require.Equal(t, c.want, got, "%s %d, restart: %t: %s", field, i, restarts, detail)
				require.Contains(t, detail, c.says, "%s %d", field, i)
			}
		}
	}
}

func (c nestedCase) play(b *bench, restarts bool) (outcome, string) {
	orNone := func(c change) change {
		if c == nil {
			return func(*node.Request) {}
		}
		return c
	}
	b.supersedable = !c.protected
	outer, l := b.hold(named("p"), detached, orNone(c.outer))
	if c.busy {
		b.ask(inside(outer))
	}
	if restarts {
		b.restartWith(l)
	}
	switch n := b.told[b.ask(inside(outer), orNone(c.inner))]; {
	case b.pendingMessages(acquires):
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
	for name, endJob := range map[string]func(*bench, ownership.Key){
		"the job fails":    func(b *bench, job ownership.Key) { b.step(node.Release{Hold: job}) },
		"its time is over": func(b *bench, _ ownership.Key) { b.advance(time.Second) },
	} {
		for _, own := range []uint64{0, 42} {
			for _, stepIsLast := range []bool{false, true} {
				b := setup(t)
				job, l := b.hold(named("p"), ordinal(42), func(r *node.Request) { r.Binding = node.Binding{Detach: time.Second} })
				step := b.ask(inside(job), ordinal(own))
				b.restartWith(l)
				if stepIsLast {
					endJob(b, job)
					b.step(node.Release{Hold: step, Ending: succeeded})
				} else {
					b.step(node.Release{Hold: step, Ending: succeeded})
					b.step(node.Abandon{Hold: b.ask(inside(job))}) // a later step fails
					b.restartWith(l)
					endJob(b, job)
				}
				require.Equal(t, own != 0, b.next(releases).Command.Release.Succeeded, "%s, ordinal %d, last: %t", name, own, stepIsLast)
			}
		}
	}
}

func TestTheSuccessOfAJobWaitsForItsLastStep(t *testing.T) {
	t.Parallel()
	b := setup(t)
	job, _ := b.hold(ordinal(42))
	step := b.ask(inside(job))
	b.step(node.Release{Hold: job, Ending: succeeded})
	b.step(node.Release{Hold: step})
	require.True(t, b.next(releases).Command.Release.Succeeded)
}

func TestARestartSendsTheReleaseWithItsSuccess(t *testing.T) {
	t.Parallel()
	b := setup(t)
	job, l := b.hold(ordinal(42))
	b.step(node.Release{Hold: job, Ending: succeeded})
	b.restartWith(l) // before the release has arrived
	require.True(t, b.next(releases).Command.Release.Succeeded)
}
