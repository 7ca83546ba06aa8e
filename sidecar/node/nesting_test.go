package node_test

import (
	"encoding/binary"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/waitqueue"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/sidecar/node"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// requestOption makes a request differ from the usual one.
type requestOption = func(*node.Request)

type optionList = []requestOption

func environmentScope(name string) scope.Scope {
	s, _ := scope.Parse("acme/environment:" + name)
	return s
}

func withParent(parent ownership.Key) requestOption {
	return func(r *node.Request) { r.Parent = parent }
}
func withLineage(lineage string) requestOption { return func(r *node.Request) { r.Lineage = lineage } }
func withScope(name string) requestOption {
	return func(r *node.Request) { r.Scope = environmentScope(name) }
}
func withOrdinal(n uint64) requestOption     { return func(r *node.Request) { r.Ordinal = n } }
func withJob(id ownership.Job) requestOption { return func(r *node.Request) { r.Job = id } }
func withoutWait(r *node.Request)            { r.Wait = 0 }
func withDetach(r *node.Request)             { r.Binding = node.Binding{Detach: time.Hour} }

// calledBy names the calling process, and then its ancestors.
func calledBy(pids ...int) requestOption {
	return func(r *node.Request) {
		r.Callers = nil
		for _, pid := range pids {
			r.Callers = append(r.Callers, node.Process{PID: pid, StartTime: 1})
		}
	}
}

// startWith requests prod for a stream, and waits for an hour.
func (b *testBed) startWith(options ...requestOption) ownership.Key {
	r := node.Request{Scope: environmentScope("prod"), Wait: time.Hour, Binding: node.Binding{Stream: true}}
	for _, c := range options {
		c(&r)
	}
	keys := make([]ownership.Key, 1+len(r.More))
	for i := range keys {
		b.keys++
		binary.BigEndian.PutUint64(keys[i][:], b.keys)
	}
	b.applyEvent(node.Start{Keys: keys, Request: r})
	return keys[0]
}

// acquireWith is startWith, followed by a new lease from the authority.
func (b *testBed) acquireWith(options ...requestOption) (ownership.Key, lease.Lease) {
	key := b.startWith(options...)
	return key, b.grantAndConfirm()
}

func (b *testBed) grantAndConfirm() lease.Lease {
	granted := b.newGrant()
	b.applyEvent(granted)
	l := *granted.Answer.Lease
	l.State = lease.Live
	b.applyEvent(b.newReply(b.takeMessage(isClaim), lease.Claimed, &l))
	return l
}

// requireOwners checks that exactly the first n of keys are owned, and that the others wait.
func (b *testBed) requireOwners(n int, keys ...ownership.Key) {
	b.t.Helper()
	for i, key := range keys {
		want := ownership.Waiting
		if i < n {
			want = ownership.Owned
		}
		require.Equal(b.t, want, b.notices[key].State, "request %d: %s", i, b.notices[key].Detail)
	}
}

func (b *testBed) restartWith(leases ...lease.Lease) {
	b.restartNode()
	b.registerSession(true, leases...)
}

// Promise: Only a run inside another, or a step of forgeyard acquire, shares a lease, and one at a time. Each option of
// the inner run takes effect, or the run is rejected. None is ignored.
// Limit: A hold can outlive its caller without belonging to a job, as after --keep-on-failure. Any caller without a job
// id or a hold key can then share it, by naming a part of its lineage. Commands that do not use forgeyard run can work
// under the lease at the same time.
func TestFC33_OnlyProvenNestingSharesALease(t *testing.T) {
	t.Parallel()
	otherUser := func(r *node.Request) { r.UID++ }
	reusedPID := func(r *node.Request) { r.Callers[1].StartTime++ }
	for name, c := range map[string]struct {
		outer, inner optionList
		key, shares  bool
	}{
		"the key":                       {key: true, shares: true},
		"the key and the name":          {inner: optionList{withLineage("p")}, key: true, shares: true},
		"the key of another user":       {inner: optionList{otherUser, withLineage("p/a"), calledBy(8, 7)}, key: true},
		"an equal name":                 {inner: optionList{withLineage("p"), calledBy(8, 1)}},
		"an equal name of no process":   {outer: optionList{calledBy()}, inner: optionList{withLineage("p"), calledBy(0)}},
		"an equal name in one process":  {inner: optionList{withLineage("p"), calledBy(7, 1)}},
		"an equal name of a descendant": {inner: optionList{withLineage("p"), calledBy(9, 8, 7, 1)}, shares: true},
		"a reused pid":                  {inner: optionList{withLineage("p"), calledBy(8, 7), reusedPID}},
		"a descendant of another name":  {inner: optionList{withLineage("q"), calledBy(8, 7, 1)}},
		"a part":                        {inner: optionList{withLineage("p/a"), calledBy(8, 1)}},
		"a part in one process":         {inner: optionList{withLineage("p/a"), calledBy(7, 1)}, shares: true},
		"a part of a detached hold":     {outer: optionList{withDetach}, inner: optionList{withLineage("p/a")}, shares: true},
		"the name of a detached hold":   {outer: optionList{withDetach}, inner: optionList{withLineage("p"), calledBy(8, 7, 1)}},

		"a step of the job": {
			outer:  optionList{withDetach, withJob("ci/1")},
			inner:  optionList{withLineage("p/a"), withJob("ci/1")},
			shares: true,
		},
		"the job around that job": {
			outer:  optionList{withDetach, withJob("ci/1")},
			inner:  optionList{withLineage("p/a"), withJob("ci")},
			shares: true,
		},
		"another job": {
			outer: optionList{withDetach, withJob("ci/1")},
			inner: optionList{withLineage("p/a"), withJob("ci/2")},
		},
		"another job with the key": {
			outer:  optionList{withDetach, withJob("ci/1")},
			inner:  optionList{withJob("ci/2")},
			key:    true,
			shares: true,
		},
		"another job in one process": {
			outer: optionList{withJob("1")},
			inner: optionList{withLineage("p/a"), withJob("2"), calledBy(7, 1)},
		},
		"a part without a job":        {outer: optionList{withDetach, withJob("ci/1")}, inner: optionList{withLineage("p/a")}},
		"a job, and a hold of no job": {outer: optionList{withDetach}, inner: optionList{withLineage("p/a"), withJob("ci/2")}},
	} {
		for _, restarts := range []bool{false, true} {
			b := setup(t)
			outer, l := b.acquireWith(append(optionList{withLineage("p"), calledBy(7, 1)}, c.outer...)...)
			if restarts {
				b.restartWith(l)
			}
			inner := slices.Clone(c.inner)
			if c.key {
				inner = append(inner, withParent(outer))
			}
			require.Equal(t, c.shares, b.currentTerm(b.startWith(inner...)).Lease == l.ID, "%s, restart: %t", name, restarts)
			require.Equal(t, !c.shares, b.hasPending(isAcquire), name)
		}
	}
}

// Neither has a job, as with the command of an earlier release.
func TestFC33_ARequestWithAParentEntersNoOtherDetachedHold(t *testing.T) {
	t.Parallel()
	b := setup(t)
	_, l := b.acquireWith(withLineage("p"), withDetach)
	own, _ := b.acquireWith(withLineage("p"), withScope("db"))
	require.NotEqual(t, l.ID, b.currentTerm(b.startWith(withParent(own))).Lease)
	require.True(t, b.hasPending(isAcquire))
}

// The authority would refuse it as a self-deadlock, unless it comes as an heir.
func TestFC33_AJobWithTheSameLineageWaitsInTheQueue(t *testing.T) {
	t.Parallel()
	b := setup(t)
	first, second := b.startWith(withLineage("p")), b.startWith(withLineage("p"))
	l := b.grantAndConfirm()
	require.False(t, b.hasPending(isAcquire), "it must not overtake the first")
	b.advanceClock(time.Second)
	m := b.takeMessage(isAcquire)
	require.True(t, m.Command.Acquire.Heir)
	b.applyEvent(b.newReply(m, lease.Queued, nil))

	parked := func(text string) {
		b.version.Version++
		b.applyEvent(node.Nudged{Version: b.version})
		b.applyEvent(node.Reply{
			To: b.takeMessage(isFetch),
			Set: node.Set{
				Version:   b.version,
				Remaining: b.cfg.Budget.TTL,
				Leases:    []node.SetLease{{Lease: l, OwnRemaining: -1}},
				Waiting:   []node.QueueStatus{{Request: m.Command.Acquire.Request, Parked: text, State: waitqueue.Waiting}},
			},
		})
	}
	parked("waits until run:1 of the same lineage releases acme/environment:prod or hands it over")
	b.requireOwners(1, first, second)
	require.Equal(t, l.ID, b.notices[b.startWith(withLineage("p"), withoutWait)].Successor.Lease, "without a wait it is busy")
	parked("frozen: by person:ann")
	require.True(t, b.notices[second].Final, "it is not patient")
}

func TestAcquire_BehindAReleaseDuringAnOutageIsNotBusy(t *testing.T) {
	t.Parallel()
	for name, beginOutage := range map[string]func(*testBed){
		"no connection": func(b *testBed) { b.applyEvent(node.Disconnected{}) },
		"no response":   func(b *testBed) { b.advanceClock(b.cfg.Budget.TTL) },
	} {
		b := setup(t)
		first, _ := b.acquireWith(withLineage("backup"))
		b.applyEvent(node.Release{Hold: first})
		require.Equal(t, "busy", b.notices[b.startWith(withLineage("backup"), withoutWait)].Cause, name)

		beginOutage(b)
		refused := b.notices[b.startWith(withLineage("backup"), withoutWait)]
		require.Equal(t, ownership.AuthorityUnreachable, refused.Reason, name)
		require.Empty(t, refused.Cause, name)
	}
}

func TestFC33_NestedRequestsTakeTurns(t *testing.T) {
	t.Parallel()
	b := setup(t)
	outer, l := b.acquireWith(withLineage("p"))
	first := b.startWith(withParent(outer))
	second := b.startWith(withParent(outer))
	third := b.startWith(withParent(outer))
	urgent := b.startWith(withParent(outer), func(r *node.Request) { r.Priority = 1 })
	innermost := b.startWith(withParent(first))
	b.requireOwners(3, outer, first, innermost, urgent, second, third)
	require.Contains(t, b.notices[b.startWith(withParent(outer), withoutWait)].Detail, "the scope is busy")

	b.applyEvent(node.Release{Hold: first})
	b.requireOwners(1, innermost, urgent, second, third)
	b.applyEvent(node.Release{Hold: innermost})
	b.requireOwners(1, urgent, second, third)
	b.applyEvent(node.Abandon{Hold: urgent})
	b.requireOwners(1, second, third)
	require.Equal(t, l.ID, b.currentTerm(second).Lease)

	b.applyEvent(node.Release{Hold: outer})
	late := b.startWith(withLineage("p/late"))
	b.requireOwners(1, second, third, late)
	require.False(t, b.hasPending(isAcquire), "the authority would see a self-deadlock")
	b.releaseHold(second)
	require.NotEqual(t, l.ID, b.grantAndConfirm().ID)
	require.Equal(t, ownership.Owned, b.currentTerm(third).State)
}

func TestAWaitForATurnEndsInTime(t *testing.T) {
	t.Parallel()
	b := setup(t)
	outer, _ := b.acquireWith()
	b.startWith(withParent(outer))
	second := b.startWith(withParent(outer), func(r *node.Request) { r.Wait = time.Second })
	b.applyEvent(node.Registered{Session: "session", Resumed: true, LockDelay: b.cfg.Budget.LockDelay, SentAt: b.now.Boot})
	b.advanceClock(time.Second)
	require.Equal(t, ownership.WaitTimeout, b.notices[second].Reason)
}

func TestAStepWithoutAWaitIsNotRefusedForOneThatIsEnding(t *testing.T) {
	t.Parallel()
	b := setup(t)
	outer, _ := b.acquireWith()
	first := b.startWith(withParent(outer))
	released := b.node.Step(b.now, node.Release{Hold: first}) // its calls have not ended
	second := b.startWith(withParent(outer), withoutWait)
	b.requireOwners(0, second)
	b.performWork(&released)
	b.requireOwners(1, second)
}

func TestASetTakesItsTurnOnlyWithItsGrant(t *testing.T) {
	t.Parallel()
	b := setup(t)
	outer, _ := b.acquireWith(withLineage("p"))
	set := b.startWith(withParent(outer), func(r *node.Request) { r.More = []node.ScopeRequest{{Scope: environmentScope("db")}} })
	other := b.startWith(withParent(outer))
	db := b.grantAndConfirm()
	b.requireOwners(1, other, set)
	require.Equal(t, db.ID, b.takeMessage(isRelease).Command.Release.Lease, "nothing is held while it waits")
}

func TestTurnsSurviveARestart(t *testing.T) {
	t.Parallel()
	for _, earlierRelease := range []bool{false, true} {
		b := setup(t)
		outer, l := b.acquireWith(withLineage("p"))
		first := b.startWith(withParent(outer))
		innermost := b.startWith(withParent(first))
		for id, c := range b.records {
			if earlierRelease {
				c.Enclosing, c.Options = "", node.LeaseOptions{}
				b.records[id] = c
			}
		}
		b.restartWith(l)
		b.requireOwners(1, b.startWith(withParent(innermost)), b.startWith(withParent(first)), b.startWith(withParent(outer)))
	}
}

func TestFC107_NestedRequestsThatWaitForEachOtherAreRefused(t *testing.T) {
	t.Parallel()
	t.Run("two shared leases", func(t *testing.T) {
		b := setup(t)
		outer, _ := b.acquireWith(withLineage("p"))
		outer, _ = b.acquireWith(withParent(outer), withScope("db"))
		one, two := b.startWith(withParent(outer)), b.startWith(withParent(outer), withScope("db"))
		waits := b.startWith(withParent(one), withScope("db"))
		require.Equal(t, ownership.Reason(lease.Deadlock), b.notices[b.startWith(withParent(two))].Reason)
		b.applyEvent(node.Release{Hold: two})
		b.requireOwners(1, waits)
	})
	t.Run("a shared lease and a queue", func(t *testing.T) {
		b := setup(t)
		outer, _ := b.acquireWith(withLineage("p"))
		one := b.startWith(withParent(outer))
		two, _ := b.acquireWith(withParent(outer), withScope("db"))
		waits := b.startWith(withParent(two))
		b.startWith(withParent(one), withScope("db"))
		b.requireOwners(0, waits)
		b.applyEvent(b.newReply(b.takeMessage(isAcquire), lease.Queued, nil))
		require.Equal(t, ownership.Reason(lease.Deadlock), b.notices[waits].Reason)
	})
}

func TestCheck_LeavesOutTheScopesThatItsJobWouldShare(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		callers        []int
		hasKey, shares bool
	}{
		"by a key":     {callers: []int{30}, hasKey: true, shares: true},
		"a descendant": {callers: []int{20, 10}, shares: true},
		"another job":  {callers: []int{30}},
	} {
		b := setup(t)
		outer, _ := b.acquireWith(withLineage("p"), withScope("db"), calledBy(10), func(r *node.Request) { r.Purpose = lease.Work })
		job := &node.Request{Scope: environmentScope("db"), More: []node.ScopeRequest{{Scope: environmentScope("prod")}}}
		job.Lineage = "p"
		if c.hasKey {
			job.Parent = outer
		}
		b.startWith(calledBy(c.callers...), func(r *node.Request) { r.Purpose, r.CheckFor = lease.Reconcile, job })

		sent := b.takeMessage(isAcquire).Command.Acquire.CheckFor
		if c.shares {
			require.Equal(t, environmentScope("prod"), sent.Scope, name)
			require.Empty(t, sent.More, name)
		} else {
			require.Equal(t, job, sent, name)
		}
	}
}
