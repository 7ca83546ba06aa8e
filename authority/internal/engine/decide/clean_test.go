package decide_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/internal/engine/decide"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/waitqueue"
)

// TestFC82_WhoWaitsForADeviceGetsItClean: in the very transaction that says so,
// and the reset does not stand in the queue behind him.
func TestFC82_WhoWaitsForADeviceGetsItClean(t *testing.T) {
	t.Parallel()
	w := newWorld()
	device, prod := w.addScope("device", 1), w.addScope("prod", 1)
	p := w.policies[device]
	p.OnUncleanEnd = lease.CleanAfter
	w.policies[device] = p
	p.OnUncleanEnd = lease.ReconcileAfter
	w.policies[prod] = p
	w.openSessions("a", "b", "lab")
	leave := func(l lease.Lease) {
		w.claimLease(l)
		w.runActions(decide.Release(l.Scope, lease.ReleaseRequest{Ref: refOf(l), Why: lease.CallerGone, Quiescence: lease.Quiescence{Unknown: 1}}))
	}
	_, held := w.submitWaiting("a", nil, device)
	early, _ := w.submitWaiting("b", nil, device)
	leave(*held.Lease)
	_, a := w.submitRequest("a", 0, nil, askOneUnitEach(device)...)
	require.Equal(t, lease.Busy, a.Code, "nobody has to look: whoever does not wait hears that it is a matter of time")
	require.Contains(t, a.Detail, "it is reset first: ")
	late, a := w.submitWaiting("a", nil, device)
	require.Equal(t, lease.Queued, a.Code)
	require.Equal(t, lease.ScopeCleaning, w.waiters[early].ParkedFor)
	require.Regexp(t, "^cleaning: .*its process was gone", w.waiters[early].Parked, "older sidecars read the reason before the colon")
	_, held = w.submitWaiting("a", nil, prod)
	leave(*held.Lease)
	_, a = w.submitWaiting("b", nil, prod)
	require.Equal(t, lease.ScopeBlocked, a.Reason, "nobody knows when somebody will have looked")

	_, reset := w.submitRequest("lab", 0, func(v *waitqueue.Waiter) { v.Purpose = lease.Clean }, askOneUnitEach(device)...)
	require.Equal(t, lease.Acquired, reset.Code)
	w.claimLease(*reset.Lease)
	require.Equal(t, waitqueue.Waiting, w.waiters[early].State)
	w.runActions(decide.Cleaned(device, lease.CleanedRequest{Ref: refOf(*reset.Lease), Why: lease.Released}))
	require.Equal(t, waitqueue.Granted, w.waiters[early].State)
	require.Equal(t, waitqueue.Waiting, w.waiters[late].State)
}
