package inmemory_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/inmemory"
	"github.com/forgeyard/concurrency/authority/internal/auth/access"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/operator"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/policy"
	"github.com/forgeyard/concurrency/shared/rules/reservation"
	"github.com/forgeyard/concurrency/shared/rules/waitqueue"
)

// labOf returns a configuration with these devices. The first letter of a name is its model.
func labOf(names ...string) inmemory.Config {
	cfg := inmemory.Config{Policy: policy.Config{Rules: []policy.Rule{{Match: "acme/device:*", OnUncleanEnd: "free"}}}}
	for _, name := range names {
		cfg.Devices = append(cfg.Devices, inmemory.Device{Scope: "acme/device:" + name, Labels: map[string]string{"model": name[:1]}})
	}
	return cfg
}

// acquireDevices asks for any device of each model. A name of several letters asks for that device.
func (s session) acquireDevices(job string, wait time.Duration, models ...string) lease.Answer {
	return s.acquireAsGiven(s.deviceRequest(job, wait, models...))
}

// fillQueueHeads queues as many jobs for a model as a transaction loads of one queue.
func (s session) fillQueueHeads(model string) {
	for i := range store.Heads {
		s.acquireDevices(fmt.Sprint(i), time.Hour, model)
	}
}

func (s session) deviceRequest(job string, wait time.Duration, models ...string) inmemory.Acquisition {
	r := inmemory.Acquisition{Request: s.request(), ID: s.at.NewID(), Holder: lease.Holder{Kind: lease.HolderRun, ID: job}, Wait: wait, Live: true}
	for _, model := range models {
		name := model
		if len(model) == 1 {
			name, r.Any = "@any", append(r.Any, "model="+model)
		}
		r.ScopeRequests = append(r.ScopeRequests, inmemory.ScopeRequest{Scope: "acme/device:" + name, Lease: s.at.NewID()})
	}
	return r
}

func (s session) acquireAsGiven(r inmemory.Acquisition) lease.Answer {
	a, _, err := s.at.Nodes.Acquire(s.t.Context(), s.caller, r)
	require.NoError(s.t, err)
	return a
}

func (s session) set() inmemory.Set {
	set, err := s.at.Nodes.FetchSet(s.t.Context(), s.caller, s.id, "nonce", nil)
	require.NoError(s.t, err)
	return set
}

// holders returns the job on each device.
func (s session) holders() map[string]string {
	out := map[string]string{}
	for _, l := range s.set().Leases {
		out[l.Scope.Name()] = l.Holder.ID
	}
	return out
}

func (s session) drain(name string) {
	a, _, err := s.at.Operators.CreateReservation(s.t.Context(), inmemory.Admin("sre"), inmemory.ReservationRequest{
		CommandID: s.at.NewID(),
		Kind:      reservation.Drain,
		On:        "acme/device:" + name,
		Cause:     reservation.Maintenance,
		Why:       "new cable",
	})
	require.NoError(s.t, err)
	require.NotEqual(s.t, lease.Rejected, a.Code, a.Detail)
}

// Each request and release goes to one of two replicas, so that their free lists are often wrong.
func TestDevicesAreGrantedInOrderWhateverTheFreeListSays(t *testing.T) {
	t.Parallel()
	names := []string{"a1", "a2", "a3", "b1", "b2"}
	for seed := range uint64(30) {
		w, dice := newWorld(t), rand.New(rand.NewPCG(seed, 0))
		replicas := []*inmemory.Replica{w.start(labOf(names...)), w.start(labOf(names...))}
		s := w.register(replicas[0], "lab")
		hasFree := func(model string) bool {
			held := s.holders()
			return slices.ContainsFunc(names, func(name string) bool { return name[:1] == model && held[name] == "" })
		}
		for step := range 150 {
			s.at = replicas[dice.IntN(2)]
			w.clock.Advance(time.Millisecond)
			model, before := []string{"a", "a", "a", "b"}[dice.IntN(4)], s.set()
			wants := func(q waitqueue.Waiter) bool { return q.Devices[0].Labels.Value("model") == model }
			switch job, action := fmt.Sprintf("%03d", step), dice.IntN(12); {
			case action < 5-int(seed%3):
				s.acquireDevices(job, time.Hour, model)
			case action == 5 && hasFree(model) && !slices.ContainsFunc(before.Waiters, wants):
				require.Equal(t, lease.Acquired, s.acquireDevices(job, 0, model).Code, "seed %d: a device is free", seed)
			case action == 5:
				s.acquireDevices(job, 0, model)
			case action == 6:
				for range 3 {
					replicas[0].Sweep(t.Context())
					replicas[1].Sweep(t.Context())
					w.second(s)
				}
				require.False(t, hasFree(model) && slices.ContainsFunc(s.set().Waiters, wants), "seed %d: a job waits beside a free device", seed)
			case len(before.Leases) > 0:
				l := before.Leases[dice.IntN(len(before.Leases))]
				s.release(&l)
				model = l.Scope.Name()[:1]
				require.True(t, !slices.ContainsFunc(before.Waiters, wants) || len(s.set().Waiters) < len(before.Waiters), "seed %d: I9: a release grants on", seed)
			}
			after := s.set()
			for _, l := range after.Leases {
				model = l.Scope.Name()[:1]
				require.Equal(t, model, l.Labels.Value("model"))
				overtaken := slices.ContainsFunc(after.Waiters, func(q waitqueue.Waiter) bool { return wants(q) && q.Holder.ID < l.Holder.ID })
				require.False(t, overtaken, "seed %d: job %s has overtaken another", seed, l.Holder.ID)
			}
		}
	}
}

func TestTheLeastRecentlyUsedDeviceGoesFirstAlsoAfterARestart(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	s := w.register(w.start(labOf("a1", "a2", "a3")), "lab")
	use := func(what string) string {
		l := s.acquireDevices("job", 0, what).Lease
		w.clock.Advance(time.Millisecond)
		s.release(l)
		return l.Scope.Name()
	}
	require.Equal(t, []string{"a1", "a2", "a3", "a1"}, []string{use("a"), use("a2"), use("a"), use("a")})
	s.at = w.start(labOf("a1", "a2", "a3"))
	require.Equal(t, []string{"a2", "a3", "a1"}, []string{use("a"), use("a"), use("a")})
}

func TestRequestsByNameAndByLabelShareOneOrder(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	s := w.register(w.start(labOf("a1")), "lab")
	for i, what := range []string{"a", "a1", "a", "a1", "a"} {
		w.clock.Advance(time.Millisecond)
		s.acquireDevices(fmt.Sprint(i), time.Hour, what)
	}
	for i := range 5 {
		require.Equal(t, map[string]string{"a1": fmt.Sprint(i)}, s.holders())
		s.release(&s.set().Leases[0])
	}
}

func TestAWrongFreeListLetsNoJobOvertake(t *testing.T) {
	t.Parallel()
	for _, second := range []string{"a", "a2"} {
		w := newWorld(t)
		s, other := w.register(w.start(labOf("a1", "a2")), "lab"), w.start(labOf("a1", "a2"))
		s.acquireDevices("holder", 0, "a1")
		held := s.acquireDevices("holder", 0, "a2").Lease
		s.acquireDevices("first", time.Hour, "a")
		w.clock.Advance(time.Millisecond)
		s.acquireDevices("second", time.Hour, second)
		s.at = other // it takes a1 for free
		s.release(held)
		require.Equal(t, map[string]string{"a1": "holder", "a2": "first"}, s.holders(), "the second job asks for %s", second)
	}
}

func TestAJobFarBackInTheQueueGoesBeforeALaterOneThatNamesItsDevice(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	s := w.register(w.start(labOf("a1", "b1")), "lab")
	s.acquireDevices("holder", 0, "a")
	held := s.acquireDevices("holder", 0, "b").Lease
	s.fillQueueHeads("a")
	for _, job := range [][2]string{{"first", "b"}, {"second", "b1"}} {
		w.clock.Advance(time.Millisecond)
		s.acquireDevices(job[0], time.Hour, job[1])
	}
	s.release(held)
	require.Equal(t, "first", s.holders()["b1"])
}

func TestTheQueueOfAnInventoryCannotBeHeld(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	s := w.register(w.start(labOf("a1")), "lab")
	require.Contains(t, s.acquireDevices("job", 0, "@any").Detail, "ask with labels")
	s.at = w.start(labOf())
	require.Equal(t, lease.Acquired, s.acquireDevices("job", 0, "@any").Code, "without an inventory it is an ordinary scope")
}

func TestAJobForSeveralDevicesKeepsOnlyThoseThatItNeeds(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	s := w.register(w.start(labOf("a1", "a2", "b1")), "lab")
	first := s.acquireDevices("first", 0, "b")
	for _, job := range [][]string{{"both", "a", "b"}, {"second", "a"}, {"third", "a"}} {
		w.clock.Advance(time.Millisecond)
		s.acquireDevices(job[0], time.Hour, job[1:]...)
	}
	require.Equal(t, map[string]string{"b1": "first", "a2": "second"}, s.holders())
	s.release(first.Lease)
	require.Equal(t, map[string]string{"a1": "both", "b1": "both", "a2": "second"}, s.holders())
}

func TestClosedDevicesArePassedOverAndThenParkTheRequest(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	s := w.register(w.start(labOf("a1", "a2", "b1")), "lab")
	s.drain("a1")
	require.Equal(t, "a2", s.acquireDevices("first", 0, "a").Lease.Scope.Name())
	require.Equal(t, lease.Queued, s.acquireDevices("both", time.Hour, "a", "b").Code)
	s.drain("a2")
	for range 3 {
		w.second(s)
	}
	require.Equal(t, lease.ScopeDrained, s.set().Waiters[0].ParkedFor)
	require.Equal(t, lease.Acquired, s.acquireDevices("later", 0, "b").Code, "a parked request keeps no device")
	refusal := s.acquireDevices("refused", 0, "a")
	require.Equal(t, lease.ScopeDrained, refusal.Reason)
	require.Contains(t, refusal.Detail, "new cable")
}

func TestOnlyItsNodesGetADevice(t *testing.T) {
	t.Parallel()
	cfg := labOf("a1", "a2", "a3")
	cfg.Devices[0].Nodes = []string{"usb-*"}
	cfg.Nodes = []inmemory.NodeGrant{{Match: "lab", Acquire: []string{"acme/device:a1", "acme/device:a3"}}}
	w := newWorld(t)
	r := w.start(cfg)
	s := w.register(r, "lab")
	require.Equal(t, "a3", s.acquireDevices("job", 0, "a").Lease.Scope.Name())
	require.Equal(t, lease.Busy, s.acquireDevices("job", 0, "a").Code)
	require.Equal(t, lease.NotAllowed, s.acquireDevices("job", 0, "a1").Reason)
	require.Equal(t, "a1", w.register(r, "usb-1").acquireDevices("job", 0, "a").Lease.Scope.Name())

	reader := inmemory.Operator{Name: "dev", Grants: []access.Grant{{Roles: []access.Role{access.Read}, Scopes: []string{"acme/device:a3"}}}}
	listed, err := r.Operators.Devices(t.Context(), reader, operator.DeviceQuery{})
	require.NoError(t, err)
	require.Len(t, listed.Rows, 1)
	require.Equal(t, operator.StatusHeld, listed.Rows[0].State)
}

func TestEachDeviceCountsForAQuota(t *testing.T) {
	t.Parallel()
	cfg := labOf("a1", "a2", "a3")
	cfg.Quotas.Tenants = []inmemory.QuotaRule{{Match: "acme", MaxLeases: new(2)}}
	w := newWorld(t)
	s := w.register(w.start(cfg), "lab")
	both := s.acquireDevices("both", 0, "a", "a")
	require.Equal(t, lease.QuotaExceeded, s.acquireDevices("third", 0, "a").Reason)
	s.release(both.Lease)
	require.Equal(t, lease.Acquired, s.acquireDevices("third", 0, "a").Code)
}

func TestARequestWhoseDevicesLeaveTheInventoryIsRefused(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	s := w.register(w.start(labOf("a1")), "lab")
	s.acquireDevices("first", 0, "a")
	s.acquireDevices("second", time.Hour, "a")
	s.at = w.start(labOf())
	w.second(s)
	require.Empty(t, s.set().Waiters)
	require.Equal(t, map[string]string{"a1": "first"}, s.holders())
}

func TestOnlyTheHolderTakesADeviceOffline(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	r := w.start(labOf("a1"))
	s, other := w.register(r, "lab"), w.register(r, "other")
	l := s.acquireDevices("job", 0, "a").Lease
	drain := func(by session) lease.Code {
		a, _, err := r.Nodes.DrainDevice(t.Context(), by.caller, inmemory.Ref{Request: by.request(), Scope: l.Scope.String(), Lease: l.ID, Epoch: l.Epoch}, "no screen")
		require.NoError(t, err)
		return a.Code
	}
	require.Equal(t, lease.Lost, drain(other))
	require.NotContains(t, []lease.Code{lease.Lost, lease.Rejected}, drain(s))
	require.Equal(t, lease.AlreadyEnded, drain(s))
	s.release(l)
	require.Equal(t, lease.Lost, drain(s))
	require.Contains(t, s.acquireDevices("next", 0, "a").Detail, "no screen")
}

// acquireInLineage asks for any device of the model a, and waits.
func (s session) acquireInLineage(job, lineage string, enclosed bool) lease.Answer {
	r := s.deviceRequest(job, time.Hour, "a")
	r.Lineage, r.Enclosed = lineage, enclosed
	return s.acquireAsGiven(r)
}

func TestOnlyANestedJobDeadlocksOnTheDeviceOfItsLineage(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	s := w.register(w.start(labOf("a1")), "lab")
	first := s.acquireInLineage("first", "pipeline", false)
	require.Equal(t, lease.Deadlock, s.acquireInLineage("part", "pipeline/part", false).Reason)
	require.Equal(t, lease.Deadlock, s.acquireInLineage("inner", "pipeline", true).Reason)

	require.Equal(t, lease.Queued, s.acquireInLineage("parallel", "pipeline", false).Code)
	s.release(first.Lease)
	require.Equal(t, map[string]string{"a1": "parallel"}, s.holders())
}

func TestAParallelJobLeavesTheDevicesThatAnEarlierJobWaitsFor(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	s := w.register(w.start(labOf("a1", "a2")), "lab")
	first := s.acquireInLineage("first", "pipeline", false)
	s.acquireDevices("both", time.Hour, "a", "a")
	s.acquireInLineage("parallel", "pipeline", false)
	s.release(first.Lease)
	require.Equal(t, map[string]string{"a1": "both", "a2": "both"}, s.holders())
}

func TestANestedJobIsRefusedIfItsOtherDevicesAreDrained(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	s := w.register(w.start(labOf("a1", "a2")), "lab")
	s.drain("a2")
	s.acquireInLineage("outer", "pipeline", false)
	s.acquireInLineage("inner", "pipeline/part", false)
	s.acquireInLineage("parallel", "pipeline", false)
	for range 3 {
		w.second(s)
	}
	parked := map[string]string{}
	for _, waiter := range s.set().Waiters {
		parked[waiter.Holder.ID] = waiter.Parked
	}
	require.Contains(t, parked["inner"], "acme/device:a2 is drained")
	require.Empty(t, parked["parallel"])
}

func TestARequestIsRefusedIfNoDeviceAllowsItsSessionTTL(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	cfg := labOf("a1")
	cfg.Policy.Rules = append(cfg.Policy.Rules, policy.Rule{Match: "acme/device:a1", MinTTL: 50 * time.Second})
	s := w.register(w.start(cfg), "lab")
	a := s.acquireDevices("job", 0, "a")
	require.Equal(t, lease.NeverFits, a.Reason)
	require.Contains(t, a.Detail, "acme/device:a1 allows a session ttl of 50s")

	s.acquireDevices("patient", time.Hour, "a")
	for range 3 {
		w.second(s)
	}
	require.Empty(t, s.set().Waiters)
}
