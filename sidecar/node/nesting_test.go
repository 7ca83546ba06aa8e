package node_test

import (
	"encoding/binary"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/shared/waitqueue"
	"github.com/forgeyard/concurrency/sidecar/node"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// change makes a request differ from the usual one.
type change = func(*node.Request)

func environment(name string) scope.Scope {
	s, _ := scope.Parse("acme/environment:" + name)
	return s
}

func inside(parent ownership.Key) change { return func(r *node.Request) { r.Parent = parent } }
func named(lineage string) change        { return func(r *node.Request) { r.Lineage = lineage } }
func on(name string) change              { return func(r *node.Request) { r.Scope = environment(name) } }
func ordinal(n uint64) change            { return func(r *node.Request) { r.Ordinal = n } }
func ofJob(id ownership.Job) change      { return func(r *node.Request) { r.Job = id } }
func impatient(r *node.Request)          { r.Wait = 0 }
func detached(r *node.Request)           { r.Binding = node.Binding{Detach: time.Hour} }

// calledBy names the calling process, and then its ancestors.
func calledBy(pids ...int) change {
	return func(r *node.Request) {
		r.Callers = nil
		for _, pid := range pids {
			r.Callers = append(r.Callers, node.Binding{PID: pid, StartTime: 1})
		}
	}
}

// ask requests prod for a stream, and waits for an hour.
func (b *bench) ask(changes ...change) ownership.Key {
	r := node.Request{Ask: node.Ask{Scope: environment("prod")}, Wait: time.Hour, Binding: node.Binding{Stream: true}}
	for _, c := range changes {
		c(&r)
	}
	keys := make([]ownership.Key, 1+len(r.More))
	for i := range keys {
		b.keys++
		binary.BigEndian.PutUint64(keys[i][:], b.keys)
	}
	b.step(node.Start{Keys: keys, Request: r})
	return keys[0]
}

// hold is ask, with a new lease from the authority.
func (b *bench) hold(changes ...change) (ownership.Key, lease.Lease) {
	key := b.ask(changes...)
	return key, b.grantAndConfirm()
}

func (b *bench) grantAndConfirm() lease.Lease {
	granted := b.grant()
	b.step(granted)
	l := *granted.Answer.Lease
	l.State = lease.Live
	b.step(b.reply(b.next(claims), lease.Claimed, &l))
	return l
}

// requireOwners checks that exactly the first n of keys are owned, and that the others wait.
func (b *bench) requireOwners(n int, keys ...ownership.Key) {
	b.t.Helper()
	for i, key := range keys {
		want := ownership.Waiting
		if i < n {
			want = ownership.Owned
		}
		require.Equal(b.t, want, b.told[key].State, "request %d: %s", i, b.told[key].Detail)
	}
}

func (b *bench) restartWith(leases ...lease.Lease) {
	b.restart()
	b.register(true, leases...)
}

func TestFC33_OnlyProvenNestingSharesALease(t *testing.T) {
	t.Parallel()
	otherUser := func(r *node.Request) { r.UID++ }
	reusedPID := func(r *node.Request) { r.Callers[1].StartTime++ }
	for name, c := range map[string]struct {
		outer, inner []change
		key, shares  bool
	}{
		"the key":                       {key: true, shares: true},
		"the key and the name":          {inner: []change{named("p")}, key: true, shares: true},
		"the key of another user":       {inner: []change{otherUser, named("p/a"), calledBy(8, 7)}, key: true},
		"an equal name":                 {inner: []change{named("p"), calledBy(8, 1)}},
		"an equal name of no process":   {outer: []change{calledBy()}, inner: []change{named("p"), calledBy(0)}},
		"an equal name in one process":  {inner: []change{named("p"), calledBy(7, 1)}},
		"an equal name of a descendant": {inner: []change{named("p"), calledBy(9, 8, 7, 1)}, shares: true},
		"a reused pid":                  {inner: []change{named("p"), calledBy(8, 7), reusedPID}},
		"a descendant of another name":  {inner: []change{named("q"), calledBy(8, 7, 1)}},
		"a part":                        {inner: []change{named("p/a"), calledBy(8, 1)}},
		"a part in one process":         {inner: []change{named("p/a"), calledBy(7, 1)}, shares: true},
		"a part of a detached hold":     {outer: []change{detached}, inner: []change{named("p/a")}, shares: true},
		"the name of a detached hold":   {outer: []change{detached}, inner: []change{named("p"), calledBy(8, 7, 1)}},

		"a step of the job":           {outer: []change{detached, ofJob("ci/1")}, inner: []change{named("p/a"), ofJob("ci/1")}, shares: true},
		"the job around that job":     {outer: []change{detached, ofJob("ci/1")}, inner: []change{named("p/a"), ofJob("ci")}, shares: true},
		"another job":                 {outer: []change{detached, ofJob("ci/1")}, inner: []change{named("p/a"), ofJob("ci/2")}},
		"another job with the key":    {outer: []change{detached, ofJob("ci/1")}, inner: []change{ofJob("ci/2")}, key: true, shares: true},
		"another job in one process":  {outer: []change{ofJob("1")}, inner: []change{named("p/a"), ofJob("2"), calledBy(7, 1)}},
		"a part without a job":        {outer: []change{detached, ofJob("ci/1")}, inner: []change{named("p/a")}},
		"a job, and a hold of no job": {outer: []change{detached}, inner: []change{named("p/a"), ofJob("ci/2")}},
	} {
		for _, restarts := range []bool{false, true} {
			b := setup(t)
			outer, l := b.hold(append([]change{named("p"), calledBy(7, 1)}, c.outer...)...)
			if restarts {
				b.restartWith(l)
			}
			inner := slices.Clone(c.inner)
			if c.key {
				inner = append(inner, inside(outer))
			}
			require.Equal(t, c.shares, b.term(b.ask(inner...)).Lease == l.ID, "%s, restart: %t", name, restarts)
			require.Equal(t, !c.shares, b.pendingMessages(acquires), name)
		}
	}
}

// Neither has a job, as with the command of an earlier release.
func TestFC33_ARequestWithAParentEntersNoOtherDetachedHold(t *testing.T) {
	t.Parallel()
	b := setup(t)
	_, l := b.hold(named("p"), detached)
	own, _ := b.hold(named("p"), on("db"))
	require.NotEqual(t, l.ID, b.term(b.ask(inside(own))).Lease)
	require.True(t, b.pendingMessages(acquires))
}

// The authority would refuse it as a self-deadlock, unless it comes as an heir.
func TestFC33_AJobWithTheSameLineageWaitsInTheQueue(t *testing.T) {
	t.Parallel()
	b := setup(t)
	first, second := b.ask(named("p")), b.ask(named("p"))
	l := b.grantAndConfirm()
	require.False(t, b.pendingMessages(acquires), "it must not overtake the first")
	b.advance(time.Second)
	m := b.next(acquires)
	require.True(t, m.Command.Acquire.Heir)
	b.step(b.reply(m, lease.Queued, nil))

	parked := func(text string) {
		b.version.Version++
		b.step(node.Nudged{Version: b.version})
		b.step(node.Reply{To: b.next(fetches), Set: node.Set{
			Version: b.version, Remaining: b.cfg.Budget.TTL, Leases: []node.SetLease{{Lease: l, OwnRemaining: -1}},
			Waiting: []node.Standing{{Place: ownership.Place{Request: m.Command.Acquire.Request, Parked: text}, State: waitqueue.Waiting}},
		}})
	}
	parked("waits until run:1 hands acme/environment:prod over")
	b.requireOwners(1, first, second)
	require.Equal(t, l.ID, b.told[b.ask(named("p"), impatient)].Successor.Lease, "without a wait it is busy")
	parked("frozen: by person:ann")
	require.True(t, b.told[second].Final, "it is not patient")
}

func TestAcquire_BehindAReleaseDuringAnOutageIsNotBusy(t *testing.T) {
	t.Parallel()
	for name, beginOutage := range map[string]func(*bench){
		"no connection": func(b *bench) { b.step(node.Disconnected{}) },
		"no response":   func(b *bench) { b.advance(b.cfg.Budget.TTL) },
	} {
		b := setup(t)
		first, _ := b.hold(named("backup"))
		b.step(node.Release{Hold: first})
		require.Equal(t, "busy", b.told[b.ask(named("backup"), impatient)].Cause, name)

		beginOutage(b)
		refused := b.told[b.ask(named("backup"), impatient)]
		require.Equal(t, ownership.AuthorityUnreachable, refused.Reason, name)
		require.Empty(t, refused.Cause, name)
	}
}

func TestFC33_NestedRequestsTakeTurns(t *testing.T) {
	t.Parallel()
	b := setup(t)
	outer, l := b.hold(named("p"))
	first, second, third := b.ask(inside(outer)), b.ask(inside(outer)), b.ask(inside(outer))
	urgent := b.ask(inside(outer), func(r *node.Request) { r.Priority = 1 })
	innermost := b.ask(inside(first))
	b.requireOwners(3, outer, first, innermost, urgent, second, third)
	require.Contains(t, b.told[b.ask(inside(outer), impatient)].Detail, "the scope is busy")

	b.step(node.Release{Hold: first})
	b.requireOwners(1, innermost, urgent, second, third)
	b.step(node.Release{Hold: innermost})
	b.requireOwners(1, urgent, second, third)
	b.step(node.Abandon{Hold: urgent})
	b.requireOwners(1, second, third)
	require.Equal(t, l.ID, b.term(second).Lease)

	b.step(node.Release{Hold: outer})
	late := b.ask(named("p/late"))
	b.requireOwners(1, second, third, late)
	require.False(t, b.pendingMessages(acquires), "the authority would see a self-deadlock")
	b.release(second)
	require.NotEqual(t, l.ID, b.grantAndConfirm().ID)
	require.Equal(t, ownership.Owned, b.term(third).State)
}

func TestAWaitForATurnEndsInTime(t *testing.T) {
	t.Parallel()
	b := setup(t)
	outer, _ := b.hold()
	b.ask(inside(outer))
	second := b.ask(inside(outer), func(r *node.Request) { r.Wait = time.Second })
	b.step(node.Registered{Session: "session", Resumed: true, LockDelay: b.cfg.Budget.LockDelay, SentAt: b.now.Boot})
	b.advance(time.Second)
	require.Equal(t, ownership.WaitTimeout, b.told[second].Reason)
}

func TestAStepWithoutAWaitIsNotRefusedForOneThatIsEnding(t *testing.T) {
	t.Parallel()
	b := setup(t)
	outer, _ := b.hold()
	first := b.ask(inside(outer))
	released := b.node.Step(b.now, node.Release{Hold: first}) // its calls have not ended
	second := b.ask(inside(outer), impatient)
	b.requireOwners(0, second)
	b.perform(&released)
	b.requireOwners(1, second)
}

func TestASetTakesItsTurnOnlyWithItsGrant(t *testing.T) {
	t.Parallel()
	b := setup(t)
	outer, _ := b.hold(named("p"))
	set := b.ask(inside(outer), func(r *node.Request) { r.More = []node.Ask{{Scope: environment("db")}} })
	other := b.ask(inside(outer))
	db := b.grantAndConfirm()
	b.requireOwners(1, other, set)
	require.Equal(t, db.ID, b.next(releases).Command.Release.Lease, "nothing is held while it waits")
}

func TestTurnsSurviveARestart(t *testing.T) {
	t.Parallel()
	for _, earlierRelease := range []bool{false, true} {
		b := setup(t)
		outer, l := b.hold(named("p"))
		first := b.ask(inside(outer))
		innermost := b.ask(inside(first))
		for id, c := range b.records {
			if earlierRelease {
				c.Enclosing, c.Options = "", node.LeaseOptions{}
				b.records[id] = c
			}
		}
		b.restartWith(l)
		b.requireOwners(1, b.ask(inside(innermost)), b.ask(inside(first)), b.ask(inside(outer)))
	}
}

func TestFC107_NestedRequestsThatWaitForEachOtherAreRefused(t *testing.T) {
	t.Parallel()
	t.Run("two shared leases", func(t *testing.T) {
		b := setup(t)
		outer, _ := b.hold(named("p"))
		outer, _ = b.hold(inside(outer), on("db"))
		one, two := b.ask(inside(outer)), b.ask(inside(outer), on("db"))
		waits := b.ask(inside(one), on("db"))
		require.Equal(t, ownership.Reason(lease.Deadlock), b.told[b.ask(inside(two))].Reason)
		b.step(node.Release{Hold: two})
		b.requireOwners(1, waits)
	})
	t.Run("a shared lease and a queue", func(t *testing.T) {
		b := setup(t)
		outer, _ := b.hold(named("p"))
		one := b.ask(inside(outer))
		two, _ := b.hold(inside(outer), on("db"))
		waits := b.ask(inside(two))
		b.ask(inside(one), on("db"))
		b.requireOwners(0, waits)
		b.step(b.reply(b.next(acquires), lease.Queued, nil))
		require.Equal(t, ownership.Reason(lease.Deadlock), b.told[waits].Reason)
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
		outer, _ := b.hold(named("p"), on("db"), calledBy(10), func(r *node.Request) { r.Purpose = lease.Work })
		job := &node.Request{Ask: node.Ask{Scope: environment("db")}, More: []node.Ask{{Scope: environment("prod")}}}
		job.Lineage = "p"
		if c.hasKey {
			job.Parent = outer
		}
		b.ask(calledBy(c.callers...), func(r *node.Request) { r.Purpose, r.CheckFor = lease.Reconcile, job })

		sent := b.next(acquires).Command.Acquire.CheckFor
		if c.shares {
			require.Equal(t, environment("prod"), sent.Scope, name)
			require.Empty(t, sent.More, name)
		} else {
			require.Equal(t, job, sent, name)
		}
	}
}
