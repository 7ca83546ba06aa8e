package inmemory_test

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/inmemory"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/operator"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/reservation"
	"github.com/forgeyard/concurrency/shared/rules/waitqueue"
)

// The random lab has two hosts. Each has boards of the model a, which only it can reach. They share the models
// b and o. The devices of a group are equal, so the test can apply the rule to counts.
var randomDevices = []string{"a1", "a2", "a3", "a4", "b1", "b2", "o1"}

var hostOfDevice = map[string]string{"a1": "east", "a2": "east", "a3": "east", "a4": "west"}

// deviceGroup is the devices of one model on one host. The host is empty for shared devices.
type deviceGroup struct{ model, host string }

func groupOfDevice(name string) deviceGroup {
	return deviceGroup{model: name[:1], host: hostOfDevice[name]}
}

func groupOfModel(model, host string) deviceGroup {
	if model != "a" {
		return deviceGroup{model: model}
	}
	return deviceGroup{model: model, host: host}
}

// randomLab sends each command to a random replica.
type randomLab struct {
	*world
	hosts    []session
	replicas []*inmemory.Replica
	dice     *rand.Rand
	jobs     int
	outages  map[string]string // by device: the id of the drain or reservation that has taken it out of service
}

func newRandomLab(t *testing.T, seed uint64) *randomLab {
	l := &randomLab{world: newWorld(t), dice: rand.New(rand.NewPCG(seed, 0)), outages: map[string]string{}}
	cfg := labOf(randomDevices...)
	for i, name := range randomDevices {
		if hostOfDevice[name] != "" {
			cfg.Devices[i].Nodes = []string{hostOfDevice[name]}
		}
	}
	for range 1 + seed%3 {
		l.replicas = append(l.replicas, l.start(cfg))
	}
	l.hosts = []session{l.register(l.replicas[0], "east"), l.register(l.replicas[0], "west")}
	return l
}

// connect returns s at a random replica, a moment later.
func (l *randomLab) connect(s session) session {
	l.clock.Advance(time.Millisecond)
	s.at = l.replicas[l.dice.IntN(len(l.replicas))]
	return s
}

func (l *randomLab) pickHost() session { return l.connect(l.hosts[l.dice.IntN(len(l.hosts))]) }

// submitJob asks for up to so many devices. The job fits its host, and waits through any outage.
func (l *randomLab) submitJob(devices int) {
	s := l.pickHost()
	var models []string
	for _, i := range l.dice.Perm(len(randomDevices)) {
		group := groupOfDevice(randomDevices[i])
		if len(models) < devices && group == groupOfModel(group.model, s.caller.Node) {
			models = append(models, group.model)
		}
	}
	l.jobs++
	r := s.deviceRequest(fmt.Sprint(l.jobs), time.Hour, models...)
	r.Patient = true
	require.Contains(l.t, []lease.Code{lease.Acquired, lease.Queued}, s.acquireAsGiven(r).Code)
}

// endOldestJob releases the devices of the job that has run for longest on a host, and does not wait for more.
func (l *randomLab) endOldestJob(s session) { l.endOldestOtherJob(s, &program{}) }

func (l *randomLab) endOldestOtherJob(s session, except *program) {
	leases := slices.DeleteFunc(s.set().Leases, func(held lease.Lease) bool { return s.isWaiting(held.Holder.ID) || except.holds(held) })
	if len(leases) == 0 {
		return
	}
	oldest := slices.MinFunc(leases, func(a, b lease.Lease) int { return a.AcquiredAt.Compare(b.AcquiredAt) })
	for _, held := range leases {
		if held.Holder == oldest.Holder {
			l.connect(s).release(&held)
		}
	}
}

// beginOutage drains or reserves a device. The reservation of a held device is refused.
func (l *randomLab) beginOutage(name string) {
	r := inmemory.ReservationRequest{Kind: reservation.Drain, Cause: reservation.Maintenance}
	if l.dice.IntN(2) == 0 {
		r = inmemory.ReservationRequest{Kind: reservation.Units, Units: 1, For: time.Hour}
	}
	at := l.pickHost().at
	r.CommandID = at.NewID()
	r.On = "acme/device:" + name
	r.Why = "repair"
	a, _, err := at.Operators.CreateReservation(l.t.Context(), inmemory.Admin("sre"), r)
	require.NoError(l.t, err)
	if a.Code != lease.Rejected {
		l.outages[name] = a.Reservation.ID
	}
}

func (l *randomLab) endOutages() {
	for _, name := range slices.Sorted(maps.Keys(l.outages)) {
		at := l.pickHost().at
		_, _, err := at.Operators.ReleaseReservation(l.t.Context(), inmemory.Admin("sre"), at.NewID(), l.outages[name], "repaired")
		require.NoError(l.t, err)
	}
	clear(l.outages)
}

func (l *randomLab) listWaiters() []waitqueue.Waiter {
	waiters := slices.Concat(l.hosts[0].set().Waiters, l.hosts[1].set().Waiters)
	slices.SortFunc(waiters, func(a, b waitqueue.Waiter) int { return a.Key().Compare(b.Key()) })
	return waiters
}

// predictKept applies the rule to counts of devices. It fails if a waiter could start.
func (l *randomLab) predictKept(idle, inService map[deviceGroup]int) map[deviceGroup]int {
	kept := map[deviceGroup]int{}
	hasLine := map[deviceGroup]bool{}
	for _, w := range l.listWaiters() {
		needs := map[deviceGroup]int{}
		isInService := true
		for _, ask := range w.Devices {
			group := groupOfModel(ask.Labels.Value("model"), w.Node)
			needs[group]++
			isInService = isInService && needs[group] <= inService[group]
		}
		if !isInService {
			continue
		}
		isFirst := true
		lacksDevice := false
		for group, n := range needs {
			if n > idle[group]-kept[group] {
				lacksDevice = true
				needsKept := n > inService[group]-kept[group]
				isFirst = isFirst && !hasLine[group] && !needsKept
				hasLine[group] = true
			}
		}
		require.True(l.t, lacksDevice, "job %s waits beside its devices", w.Holder.ID)
		for group, n := range needs {
			free := min(n, idle[group]-kept[group])
			if isFirst && free > 0 {
				kept[group] += free
			}
		}
	}
	return kept
}

// claimGrants keeps the leases of the jobs from expiring.
func (l *randomLab) claimGrants() {
	for _, s := range l.hosts {
		for _, held := range s.set().Leases {
			if held.State == lease.Granted {
				_, _, err := s.at.Nodes.Claim(l.t.Context(), s.caller, s.refTo(&held))
				require.NoError(l.t, err)
			}
		}
	}
}

func (l *randomLab) passRechecks() {
	l.claimGrants()
	for range 3 {
		l.passSeconds(1, l.connect(l.hosts[0]), l.connect(l.hosts[1]))
	}
}

// checkSetAside lets the rechecks pass, and compares the view and the grants with the rule.
func (l *randomLab) checkSetAside() {
	l.passRechecks()
	idle := map[deviceGroup]int{}
	kept := map[deviceGroup]int{}
	inService := map[deviceGroup]int{}
	for name, state := range l.pickHost().readStates() {
		group := groupOfDevice(name)
		if l.outages[name] == "" {
			inService[group]++
		}
		if state == operator.StatusKept {
			kept[group]++
		}
		if state == operator.StatusKept || state == operator.StatusFree {
			idle[group]++
		}
	}
	require.Equal(l.t, l.predictKept(idle, inService), kept)

	for _, model := range []string{"a", "b", "o"} {
		s := l.pickHost()
		group := groupOfModel(model, s.caller.Node)
		probe := s.acquireDevices("probe", 0, model)
		require.Equal(l.t, idle[group] > kept[group], probe.Code == lease.Acquired, "a later job for %v: %s", group, probe.Detail)
		if probe.Code == lease.Acquired {
			l.connect(s).release(probe.Lease)
		}
	}
}

func (l *randomLab) takeRandomStep() {
	switch n := l.dice.IntN(20); {
	case n < 8:
		l.endOldestJob(l.pickHost())
	case n < 17:
		l.submitJob(1 + l.dice.IntN(3))
	case n < 19:
		name := randomDevices[l.dice.IntN(len(randomDevices))]
		if l.outages[name] == "" {
			l.beginOutage(name)
		}
	default:
		l.endOutages()
	}
}

// requireNoStarvation takes steps until all present waiters are granted.
func (l *randomLab) requireNoStarvation(takeStep func(host session)) {
	old := l.listWaiters()

	// Small jobs keep coming, and would take every device that is not set aside.
	isOld := func(w waitqueue.Waiter) bool {
		return slices.ContainsFunc(old, func(o waitqueue.Waiter) bool { return o.ID == w.ID })
	}
	for step := 0; slices.ContainsFunc(l.listWaiters(), isOld); step++ {
		require.Less(l.t, step, 200, "a job starves")
		l.submitJob(1)
		takeStep(l.hosts[step%2])
	}
	for _, w := range old {
		place, err := l.replicas[0].Nodes.Waiting(l.t.Context(), inmemory.Caller{Node: w.Node}, w.Session, w.ID)
		require.NoError(l.t, err)
		require.Equal(l.t, waitqueue.Granted, place.Waiter.State, "job %s", w.Holder.ID)
	}
}

func TestSetAside_FollowsTheRuleAndStarvesNoRandomJob(t *testing.T) {
	t.Parallel()
	for seed := range uint64(12) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			t.Parallel()
			l := newRandomLab(t, seed)
			for range 50 {
				l.takeRandomStep()
				l.checkSetAside()
			}
			l.endOutages()
			l.requireNoStarvation(func(s session) {
				l.endOldestJob(s)
				l.checkSetAside()
			})
		})
	}
}

// askForMore lets the programs among the running jobs ask for further devices. A program asks only for models
// that sort before all that it holds, so only a kept device can cause a deadlock.
func (l *randomLab) askForMore(s session) {
	held := map[string][]string{}
	for _, granted := range s.set().Leases {
		held[granted.Holder.ID] = append(held[granted.Holder.ID], granted.Scope.Name())
	}
	for _, job := range slices.Sorted(maps.Keys(held)) {
		lowest := groupOfDevice(slices.Min(held[job])).model
		choices := map[string][][]string{"b": {{"a"}}, "o": {{"a"}, {"b"}, {"a", "b"}, {"b", "b"}}}[lowest]
		if len(choices) == 0 || s.isWaiting(job) || l.dice.IntN(2) == 0 {
			continue
		}
		a := l.connect(s).acquireWhileHolding(job, held[job], choices[l.dice.IntN(len(choices))]...)
		require.Contains(l.t, []lease.Code{lease.Acquired, lease.Queued}, a.Code, a.Detail)
	}
}

func (s session) isWaiting(job string) bool {
	return slices.ContainsFunc(s.set().Waiters, func(w waitqueue.Waiter) bool { return w.Holder.ID == job })
}

// runProgramsForAStep ends one job on a host, after the programs have asked and the rechecks have passed.
func (l *randomLab) runProgramsForAStep(s session) {
	l.askForMore(s)
	l.passRechecks()
	isRunning := func(held lease.Lease) bool {
		return !l.hosts[0].isWaiting(held.Holder.ID) && !l.hosts[1].isWaiting(held.Holder.ID)
	}
	leases := slices.Concat(l.hosts[0].set().Leases, l.hosts[1].set().Leases)
	require.True(l.t, len(l.listWaiters()) == 0 || slices.ContainsFunc(leases, isRunning), "all jobs wait for each other")
	l.endOldestJob(s)
}

func TestSetAside_DeadlocksAndStarvesNoProgramThatHoldsADevice(t *testing.T) {
	t.Parallel()
	for seed := range uint64(24) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			t.Parallel()
			l := newRandomLab(t, seed)
			for range 30 {
				l.submitJob(1 + l.dice.IntN(3))
				l.runProgramsForAStep(l.pickHost())
			}
			l.requireNoStarvation(l.runProgramsForAStep)
		})
	}
}

// A test program has one thread for each device of its host. Each asks for the same model again when it is done.
func TestSetAside_StarvesNoJobBesideThreads(t *testing.T) {
	t.Parallel()
	for seed := range uint64(12) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			t.Parallel()
			l := &threadLab{*newRandomLab(t, seed)}
			p := &program{name: "threads", s: l.hosts[0]}
			for _, model := range []string{"a", "a", "a", "b", "b", "o"} {
				p.s = l.connect(p.s)
				p.ask(model)
			}
			takeStep := func(host session) {
				l.endOldestOtherJob(host, p)
				if held := p.listLeases(); len(held) > 0 {
					l.finishTest(p, held[l.dice.IntN(len(held))])
				}
			}
			for range 6 {
				l.submitJob(2 + l.dice.IntN(2))
				takeStep(l.pickHost())
			}
			l.requireNoStarvation(takeStep)
		})
	}
}
