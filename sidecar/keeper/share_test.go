package keeper_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/sidecar/gate"
	"github.com/forgeyard/concurrency/sidecar/node"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// TestFC33_AnOperationSharesWhatItHolds: a called workflow gets the lease of the
// one that calls it, under a key of its own; the lease ends with its last hold.
func TestFC33_AnOperationSharesWhatItHolds(t *testing.T) {
	t.Parallel()
	for name, child := range map[string]func(node.Request, ownership.Key) node.Request{
		"by its process": func(r node.Request, _ ownership.Key) node.Request {
			r.Callers = append([]node.Process{{PID: 8, StartTime: 2}}, r.Callers...)
			return r
		},
		"by the hold key": func(r node.Request, parent ownership.Key) node.Request {
			r.Lineage, r.Parent = "", parent
			return r
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := setup(t)
			r := b.request()
			r.Lineage, r.Callers = "flow-7", []node.Process{{PID: 7, StartTime: 1}}
			parent, l := b.own(r)
			called := child(r, parent)
			called.Holder.ID = "called"
			inner, err := b.keeper.Acquire(t.Context(), called)
			require.NoError(t, err)
			require.Equal(t, l.ID, inner.Lease)
			require.Equal(t, l.Epoch, inner.Epoch)
			require.Equal(t, "called", inner.Holder.ID)
			require.NotEqual(t, parent, inner.Key)
			require.Zero(t, b.link.asked(acquires))

			running := b.admitted(inner.Key)
			require.Equal(t, ownership.Unowned, b.final(b.releasing(parent)).State, "the other one keeps the lease")
			b.refused(parent, gate.CodeNoHold)
			final := b.releasing(inner.Key)
			b.until(inner.Key, ownership.Releasing)
			require.Zero(t, b.link.asked(releases))
			running.Done()
			release := b.link.next(releases)
			require.Equal(t, l.ID, release.command.Release.Lease)
			b.done(release)
			b.final(final)
		})
	}
}

// TestFC33_TheNextStepWaitsForTheOneBefore, which has ended and settles: the
// authority would take it for one that waits for itself.
func TestFC33_TheNextStepWaitsForTheOneBefore(t *testing.T) {
	t.Parallel()
	b := setup(t)
	r := b.patiently()
	r.Lineage = "flow-7"
	before, _ := b.own(r)
	running := b.admitted(before)
	final := b.releasing(before)
	b.until(before, ownership.Releasing)
	key, _, err := b.keeper.Start(t.Context(), r)
	require.NoError(t, err)
	require.Equal(t, r.Holder, b.until(key, ownership.Waiting).Successor.Holder)
	at := r
	at.Wait = 0
	_, err = b.keeper.Acquire(t.Context(), at)
	require.ErrorContains(t, err, "another run of the same operation is releasing it")
	require.Zero(t, b.link.asked(acquires))

	running.Done()
	b.done(b.link.next(releases))
	b.final(final)
	b.advance(time.Second)
	b.link.next(acquires)
}

// TestFC33_OthersShareNothing: the authority decides about another operation, another user, a
// request without a name, and a part that is not proven to be nested.
func TestFC33_OthersShareNothing(t *testing.T) {
	t.Parallel()
	b := setup(t)
	r := b.request()
	r.Lineage = "flow-7"
	parent, _ := b.own(r)
	for _, change := range []func(*node.Request){
		func(r *node.Request) { r.Lineage = "flow-8" },
		func(r *node.Request) { r.Lineage = "" },
		func(r *node.Request) { r.Lineage = "flow-7/part" },
		func(r *node.Request) {
			r.UID++
			r.Parent = parent
			r.Lineage = "flow-7/other"
		},
		func(r *node.Request) {
			r.UID++
			r.Parent = parent
			r.Lineage = ""
		},
	} {
		other := r
		change(&other)
		_, _, err := b.keeper.Start(t.Context(), other)
		require.NoError(t, err)
		c := b.link.next(acquires)
		require.Equal(t, other.Lineage, c.command.Acquire.Lineage)
		c.answer(lease.Answer{Code: lease.Rejected, Reason: lease.SelfDeadlock})
	}
}

// TestFC33_PartsOfAnOperationExcludeEachOther: they share what the whole has, and
// wait for what another part has.
func TestFC33_PartsOfAnOperationExcludeEachOther(t *testing.T) {
	t.Parallel()
	for name, part := range map[string]func(*node.Request, ownership.Key, string){
		"by lineage":      func(r *node.Request, _ ownership.Key, name string) { r.Lineage = "flow-7/" + name },
		"by the hold key": func(r *node.Request, whole ownership.Key, _ string) { r.Lineage, r.Parent = "", whole },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := setup(t)
			r := b.request()
			r.Lineage, r.Callers = "flow-7", []node.Process{{PID: 7, StartTime: 1}}
			whole, l := b.own(r)
			r.Scope = database(t)
			part(&r, whole, "lint")
			b.own(r)
			part(&r, whole, "unit")
			_, _, err := b.keeper.Start(t.Context(), r)
			require.NoError(t, err)
			asked := b.link.next(acquires).command.Acquire
			require.Equal(t, database(t), asked.LeaseRequests[0].Scope)
			require.Regexp(t, "^flow-7/.", asked.Lineage)
			r.Scope = l.Scope
			inner, err := b.keeper.Acquire(t.Context(), r)
			require.NoError(t, err)
			require.Equal(t, l.ID, inner.Lease)
		})
	}
}

// TestASetAsksOnlyForWhatItsOperationHasNot, and shares the rest once it is there.
func TestASetAsksOnlyForWhatItsOperationHasNot(t *testing.T) {
	t.Parallel()
	b := setup(t)
	r := b.request()
	r.Lineage = "flow-7"
	parent, l := b.own(r)
	both := b.both()
	both.Lineage, both.Parent = "flow-7", parent
	key, asked := b.enqueued(both)
	require.Len(t, asked.LeaseRequests, 1)
	require.Equal(t, database(t), asked.LeaseRequests[0].Scope)
	b.done(func() *call { b.releasing(parent); return b.link.next(releases) }()) // the lease is not held for who waits
	b.tells(b.news(), grants(asked))
	b.claim()
	require.Equal(t, asked.LeaseRequests[0].Lease, b.link.next(releases).command.Release.Lease)
	b.turn()
	again := b.link.next(acquires).command.Acquire
	require.Len(t, again.LeaseRequests, 2)
	require.NotEqual(t, l.ID, b.term(key).Lease)
}

// TestASharedLeaseIsLostByAllItsHolds, and released once.
func TestASharedLeaseIsLostByAllItsHolds(t *testing.T) {
	t.Parallel()
	b := setup(t)
	r := b.request()
	r.Lineage = "flow-7"
	parent, l := b.own(r)
	r.Parent = parent
	inner, err := b.keeper.Acquire(t.Context(), r)
	require.NoError(t, err)
	b.tells(b.news(), nil)
	b.until(parent, ownership.Lost)
	b.until(inner.Key, ownership.Lost)
	b.done(b.link.next(releases))
	b.turn()
	require.Zero(t, b.link.asked(releases))
	require.Equal(t, l.ID, inner.Lease)
}

// TestASharedLeaseSurvivesARestart with each of its holds.
func TestASharedLeaseSurvivesARestart(t *testing.T) {
	t.Parallel()
	b := setup(t)
	r := b.request()
	r.Lineage, r.Binding = "flow-7", node.Binding{PID: 7, StartTime: 1}
	parent, l := b.own(r)
	r.Parent = parent
	inner, err := b.keeper.Acquire(t.Context(), r)
	require.NoError(t, err)
	require.Equal(t, ownership.Unowned, b.final(b.releasing(parent)).State)
	b.stored()
	b.restart()
	b.register(true)
	l.State = lease.Live
	b.answerSet(l)
	b.until(inner.Key, ownership.Owned)
	require.NotContains(t, b.gate.View().Holds, parent)
	r.Parent = inner.Key
	third, err := b.keeper.Acquire(t.Context(), r)
	require.NoError(t, err)
	require.Equal(t, l.ID, third.Lease, "the operation is still known")
}

// TestFC37_ASupersededHolderSettlesAndReleases: the mark closes the gate and ends
// nothing; the release with its receipt is the confirmation, and comes when the
// last call has ended.
func TestFC37_ASupersededHolderSettlesAndReleases(t *testing.T) {
	t.Parallel()
	b := setup(t)
	key, l := b.own(b.request())
	running, cut := b.admitted(key), b.cutOf(key)
	e := b.began(l, "01JF8Z6M0000000000000EFF01")
	l.State, l.SupersededBy = lease.Live, "run 8"
	set := b.news()
	set.set(node.Set{Version: b.at(), Remaining: b.budget.TTL, Leases: []node.SetLease{{Lease: l, OwnRemaining: -1, SupersededFor: 30 * time.Second}}})
	told := b.untilTerm(key, func(t ownership.Term) bool { return t.SupersededBy != "" })
	require.Equal(t, ownership.Owned, told.State)
	require.Equal(t, "run 8", told.SupersededBy)
	require.Equal(t, 30*time.Second, told.EndsAt.Sub(b.clock.Boot()))
	b.refused(key, gate.CodeSuperseded)
	require.Nil(t, running.CheckRunning())
	notYet(t, cut, "what runs may settle")

	final := b.releasing(key)
	b.until(key, ownership.Releasing)
	running.Done()
	b.turn()
	require.Zero(t, b.link.asked(releases), "its outcome is not known yet")
	b.journal.Settle(e.ID, effect.Succeeded, "", 201)
	r := b.link.next(releases)
	require.Equal(t, lease.Released, r.command.Release.Why)
	require.Zero(t, r.command.Release.Unknown)
	b.done(r)
	b.final(final)
}

// TestAScopeIsHandedOn in one step, or released when nobody takes it.
func TestAScopeIsHandedOn(t *testing.T) {
	t.Parallel()
	b := setup(t)
	const heir = "01JF8Z6M000000000000000HEIR"
	for _, gone := range []bool{false, true} {
		key, _ := b.own(b.request())
		final := make(chan node.Notice, 1)
		go func() {
			n, err := b.keeper.Release(t.Context(), key, node.Ending{Succeeded: true, HandOnTo: heir})
			if err != nil {
				t.Errorf("release: %v", err)
			}
			final <- n
		}()
		r := b.link.next(releases)
		require.Equal(t, node.Ending{Succeeded: true, HandOnTo: heir}, r.command.Release.Ending)
		want := ownership.ReleasedByCaller
		if gone {
			r.answer(lease.Answer{Code: lease.Rejected, Reason: lease.NoSuccessor, Detail: "it does not wait"})
			r, want = b.link.next(releases), ownership.NoSuccessor
			require.Equal(t, node.Ending{Succeeded: true}, r.command.Release.Ending)
		}
		b.done(r)
		select {
		case n := <-final:
			require.Equal(t, want, n.Reason)
			require.Equal(t, ownership.Unowned, n.State)
		case <-time.After(patience):
			require.FailNow(t, "the release never ended")
		}
	}
}

// TestAnHeirWaitsToBeHandedTheScope, also where its own operation holds it on the
// same node: it begins when the other has ended.
func TestAnHeirWaitsToBeHandedTheScope(t *testing.T) {
	t.Parallel()
	b := setup(t)
	r := b.patiently()
	r.Lineage = "flow-7"
	b.own(r)
	r.Heir = true
	key, _, err := b.keeper.Start(t.Context(), r)
	require.NoError(t, err)
	require.True(t, b.link.next(acquires).command.Acquire.Heir)
	require.Equal(t, ownership.Acquiring, b.term(key).State)
}

// TestFC33_ANestedRequestWaitsForTheGrantOfItsParent, whoever has the scope until then.
func TestFC33_ANestedRequestWaitsForTheGrantOfItsParent(t *testing.T) {
	t.Parallel()
	b := setup(t)
	r := b.patiently()
	r.Lineage = "flow-7"
	first, _, err := b.keeper.Start(t.Context(), r)
	require.NoError(t, err)
	asked := b.link.next(acquires)
	b.clock.Advance(time.Millisecond)
	r.Parent = first
	second, _, err := b.keeper.Start(t.Context(), r)
	require.NoError(t, err)
	b.until(second, ownership.Waiting)
	l := b.claimed(first, b.grants(r, asked))
	b.advance(time.Second)
	require.Equal(t, l.ID, b.until(second, ownership.Owned).Lease)
	require.Zero(t, b.link.asked(acquires))
}
