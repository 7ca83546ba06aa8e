package dashboard

import (
	"html"
	"net/http/httptest"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/oklog/ulid/v2"
	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/internal/auth/access"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/forecast"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/nodes"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/operator"
	"github.com/forgeyard/concurrency/authority/internal/dashboard/overview"
	"github.com/forgeyard/concurrency/authority/internal/fleet/inventory"
	"github.com/forgeyard/concurrency/authority/internal/replica/replicatest"
	"github.com/forgeyard/concurrency/authority/internal/replica/sweeper"
	"github.com/forgeyard/concurrency/authority/internal/sites"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/authority/store/memory"
	"github.com/forgeyard/concurrency/shared/clock/clocktest"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/policy"
	"github.com/forgeyard/concurrency/shared/rules/reservation"
	"github.com/forgeyard/concurrency/shared/rules/waitqueue"
	"github.com/forgeyard/concurrency/shared/scope"
)

const (
	benchScope    = "acme/environment:prod"
	benchDevice   = "acme/device:board"
	benchPipeline = "release-7"
	// benchStep is the time between two sweeps.
	benchStep = 5 * time.Second
	usualHold = 3 * time.Minute
)

// forecastBench is a replica with its dashboard, on a manual clock.
type forecastBench struct {
	*replicatest.Replica
	t         *testing.T
	scope     string
	clock     *clocktest.Manual
	store     store.Store
	sweeps    *sweeper.Maintenance
	dashboard *Dashboard
	reader    access.Operator
	healthy   replicatest.Node
	// running are the leases that their jobs release after usualHold.
	running []lease.Lease
}

func startForecastBench(t *testing.T, capacity int) *forecastBench {
	return startBenchOn(t, benchScope, capacity)
}

func startBenchOn(t *testing.T, name string, capacity int) *forecastBench {
	rule := policy.Rule{Match: name, OnUncleanEnd: lease.ReconcileAfter, ReopenAfter: new(4 * time.Minute), ReopenCovers: policy.CoversInterruptions}
	if capacity > 1 {
		rule.Requirement = lease.Capacity
		rule.Capacity = capacity
	}
	return startBenchWith(t, rule)
}

// startBenchWith takes the rule of the scope.
func startBenchWith(t *testing.T, rule policy.Rule) *forecastBench {
	b := &forecastBench{t: t, clock: clocktest.New(time.Now().UTC().Truncate(time.Second))} // command ids have the real time
	b.scope = rule.Match
	b.reader = replicatest.Admin()
	b.store = memory.New(memory.Config{Now: b.clock.Now}).Open(memory.Options{})
	b.Replica = replicatest.Start(t, replicatest.Config{Store: b.store, Clock: b.clock, Rules: []policy.Rule{rule}})
	if b.scope == benchDevice {
		device, err := scope.Parse(benchDevice)
		require.NoError(t, err)
		b.Core.ReplaceDevices(t.Context(), []*inventory.Device{{Scope: device}})
	}
	b.sweeps = sweeper.NewMaintenance(b.Core)
	b.healthy = b.Register("healthy", "")
	users, err := access.NewUsers(nil)
	require.NoError(t, err)
	b.dashboard, err = New(Config{
		Operator: b.Operator,
		Users:    users,
		Overview: overview.New(b.Core, b.Operator),
		Sites:    sites.New(b.Core, sites.Config{}),
		Clock:    b.clock,
	})
	require.NoError(t, err)
	return b
}

// step lets benchStep pass. The healthy node renews, and releases the jobs that have had their usual time.
func (b *forecastBench) step() {
	b.clock.Advance(benchStep)
	_, err := b.Engine.Beat(b.t.Context(), lease.Beat{Session: b.healthy.Session, Nonce: b.healthy.Node})
	require.NoError(b.t, err)
	b.running = slices.DeleteFunc(b.running, func(l lease.Lease) bool {
		isDone := b.clock.Now().Sub(l.AcquiredAt) >= usualHold
		if isDone {
			b.healthy.Release(l)
		}
		return isDone
	})
	require.NoError(b.t, b.sweeps.Sweep(b.t.Context()))
}

func (b *forecastBench) advance(by time.Duration) {
	for range by / benchStep {
		b.step()
	}
}

// holding says how a job acquires the scope.
type holding struct{ isShared, isBesideKeep bool }

func (b *forecastBench) hold(n replicatest.Node, holder string, how holding) lease.Lease {
	request := n.Acquisition(b.scope, holder, 0)
	request.Options.Shared = how.isShared
	if how.isBesideKeep {
		request.Lineage = benchPipeline
		request.IfKept = true
	}
	return n.Claim(*n.Acquire(request, lease.Acquired).Lease)
}

func (b *forecastBench) learnUsualHold(isShared bool) {
	for range 3 {
		b.running = append(b.running, b.hold(b.healthy, "earlier", holding{isShared: isShared}))
		b.advance(usualHold)
	}
}

func (b *forecastBench) release(l lease.Lease, ending nodes.Ending) {
	a, _, err := b.Nodes.Release(b.t.Context(), b.healthy.Caller, b.healthy.Ref(l), ending)
	require.NoError(b.t, err)
	require.Equal(b.t, lease.Done, a.Code, a.Detail)
}

func (b *forecastBench) keep(duration time.Duration) {
	request := b.healthy.Acquisition(b.scope, "plan", 0)
	request.Lineage = benchPipeline
	request.KeepFor = duration
	l := b.healthy.Claim(*b.healthy.Acquire(request, lease.Acquired).Lease)
	b.release(l, nodes.Ending{Why: lease.Released, Succeeded: true, KeepFor: duration})
}

func (b *forecastBench) reserve(r operator.ReservationRequest) {
	r.CommandID = ulid.Make().String()
	r.On = b.scope
	r.Why = "the sale"
	r.IsNew = true
	a, _, err := b.Operator.CreateReservation(b.t.Context(), replicatest.Admin(), r)
	require.NoError(b.t, err)
	require.Equal(b.t, lease.Done, a.Code, a.Detail)
}

func (b *forecastBench) freeze(duration time.Duration) {
	b.reserve(operator.ReservationRequest{Kind: reservation.Freeze, For: duration})
}

func (b *forecastBench) enqueue(holder string, wait time.Duration, isPatient bool) string {
	request := b.healthy.Acquisition(b.scope, holder, wait)
	request.Patient = isPatient
	b.healthy.Acquire(request, lease.Queued)
	return request.ID
}

func (b *forecastBench) readWaiter(id string) waitqueue.Waiter {
	found, err := b.store.Waiters(b.t.Context(), store.WaiterFilter{IDs: []string{id}, Ended: true, Limit: 1})
	require.NoError(b.t, err)
	require.Len(b.t, found, 1)
	return found[0]
}

// awaitOutcome advances the clock until the wait of a job ends, as its sidecar sees that.
func (b *forecastBench) awaitOutcome(id string, isPatient bool) forecast.Outcome {
	for ; ; b.step() {
		switch w := b.readWaiter(id); {
		case w.State == waitqueue.Granted:
			return forecast.Starts
		case w.State == waitqueue.Left:
			require.Equal(b.t, lease.WaitOver, w.Reason, w.Detail)
			return forecast.TimesOut
		case w.Parked != "" && !isPatient && !waitqueue.ReopensAutomatically(w.ParkedFor):
			return forecast.Rejected
		}
	}
}

var (
	timeElement = regexp.MustCompile(`<time datetime="([\d-]+)T([\d:]+)Z"[^>]*>[^<]*</time>`)
	anyTag      = regexp.MustCompile(`<[^>]*>`)
)

func (b *forecastBench) newRequest(address string) *request {
	r := &request{Request: httptest.NewRequestWithContext(b.t.Context(), "GET", address, nil), d: b.dashboard}
	r.User = b.reader
	var err error
	r.Board, err = b.dashboard.Overview.Fresh(b.t.Context(), r.User)
	require.NoError(b.t, err)
	return r
}

// readPage returns the text of a page, with each time as the commands write it.
func (b *forecastBench) readPage(show handler, address string) string {
	r := b.newRequest(address)
	v, err := show(r)
	require.NoError(b.t, err)
	page, err := b.dashboard.templates[v.Template]()
	require.NoError(b.t, err)
	var out strings.Builder
	require.NoError(b.t, page.ExecuteTemplate(&out, "main", frame{request: r, view: v}))
	text := anyTag.ReplaceAllString(timeElement.ReplaceAllString(out.String(), "$1 $2"), "")
	return strings.Join(strings.Fields(html.UnescapeString(text)), " ")
}
