package engine_test

import (
	"testing"
	"time"

	"github.com/oklog/ulid/v2"
	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/internal/engine/decide"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/waitqueue"
	"github.com/forgeyard/concurrency/shared/scope"
)

// sweepDueScopes does what the sweeper does each second.
func (w *world) sweepDueScopes(nodes ...*node) {
	w.t.Helper()
	w.advanceTime(time.Second, nodes...)
	due, err := w.store.Due(w.t.Context(), 15*time.Second, 100)
	require.NoError(w.t, err)
	for _, sc := range due {
		_, err := w.eng.Do(w.t.Context(), decide.Command{Action: decide.Serve([]scope.Scope{sc})})
		require.NoError(w.t, err)
	}
}

// submitRequest submits a request of n that waits, and can be replaced.
func (w *world) submitRequest(n *node, sc scope.Scope, mode lease.Mode) lease.Answer {
	w.t.Helper()
	r, err := w.eng.Do(w.t.Context(), decide.Command{
		Command: newCommandID(n.name),
		Action: decide.Submit(decide.Submission{
			Nonce:   n.nonce,
			Wait:    time.Hour,
			Patient: true,
			Waiter: waitqueue.Waiter{
				ID:            ulid.Make().String(),
				Session:       n.session,
				Node:          n.name,
				Holder:        lease.Holder{Kind: lease.HolderRun, ID: n.name},
				Purpose:       lease.Work,
				Mode:          mode,
				Supersedable:  true,
				ScopeRequests: []waitqueue.ScopeRequest{{Scope: sc, Units: 1, Lease: ulid.Make().String()}},
			},
		}),
	})
	require.NoError(w.t, err)
	return r.Answer
}

// readHolder returns the node that holds a scope, without settling anything.
func (w *world) readHolder(sc scope.Scope) string {
	w.t.Helper()
	v, err := w.store.Scope(w.t.Context(), sc)
	require.NoError(w.t, err)
	if len(v.Leases) == 0 {
		return ""
	}
	return v.Leases[0].Node
}

// A queue that is due at a point in time is served although the store's clock is stepped
// back before that point.
func TestFC24_AClockSteppedBackDelaysNoQueue(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	prod := environmentScope(t, "prod")
	a := registerNode(t, w.eng, "node-a")
	w.advanceTime(settled, a)
	_, err := w.eng.Recover(t.Context(), "a dump was put back")
	require.NoError(t, err)
	require.NoError(t, w.eng.Renew(t.Context())) // it notices: a whole pause begins
	require.Equal(t, lease.Queued, w.submitRequest(a, prod, lease.ModeQueue).Code)
	w.sweepDueScopes(a)
	w.clock.StepWall(-2 * time.Hour)
	for n := 0; w.readHolder(prod) == ""; n++ {
		require.Less(t, n, int((maxTTL+lockDelay)/time.Second*2), "the scope is free, and nobody gets it")
		w.sweepDueScopes(a)
	}
}

// The same holds for the time that a superseded holder has to stop.
func TestFC24_AClockSteppedBackGivesASupersededHolderNoMoreTime(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.eng.Close()
	o := newOptions(w.clock)
	replaceable := policy
	replaceable.Supersedable, replaceable.SupersedeTimeout = true, 20*time.Second
	o.Policies = func(scope.Scope) lease.Policy { return replaceable }
	w.eng = startEngine(t, w.store, o)
	prod := environmentScope(t, "prod")
	a, b := registerNode(t, w.eng, "node-a"), registerNode(t, w.eng, "node-b")
	w.advanceTime(settled, a, b)
	got := w.submitRequest(a, prod, lease.ModeQueue)
	claimed, err := w.eng.Do(t.Context(), decide.Command{
		Command: newCommandID(a.name),
		Action: decide.Claim(prod, lease.Ref{
			Session: a.session,
			Nonce:   a.nonce,
			Lease:   got.Lease.ID,
			Epoch:   got.Epoch,
		}),
	})
	require.NoError(t, err)
	require.Equal(t, lease.Claimed, claimed.Answer.Code, claimed.Answer.Detail)
	require.Equal(t, lease.Queued, w.submitRequest(b, prod, lease.ModeCancelPrevious).Code)
	w.sweepDueScopes(a, b)
	w.clock.StepWall(-2 * time.Hour)
	for n := 0; w.readHolder(prod) == a.name; n++ {
		require.Less(t, n, 120, "the holder was asked to stop")
		w.sweepDueScopes(a, b)
	}
}

func TestFC98_AClockSteppedAheadSparesNoStartThePause(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	restarts := func() {
		w.eng.Close()
		w.clock.StepWall(2 * time.Hour)
		w.eng = startEngine(t, w.store, newOptions(w.clock))
	}
	_, err := w.eng.Recover(t.Context(), "a dump was put back")
	require.NoError(t, err)
	for range 2 {
		restarts()
		a := registerNode(t, w.eng, ulid.Make().String())
		w.advanceTime(maxTTL, a)
		require.Equal(t, lease.HistoryCut, acquireScope(t, w.eng, a, environmentScope(t, "prod")).Reason)
	}
	w.advanceTime(lockDelay + time.Second)
	restarts()
	require.Equal(t, lease.Acquired, acquireScope(t, w.eng, registerNode(t, w.eng, "node-b"), environmentScope(t, "prod")).Code, "the pause was waited out")
}
