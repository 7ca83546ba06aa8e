package decide_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/internal/engine/decide"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/waitqueue"
)

// TestFC82_WhoWaitsForADeviceGetsItClean: in the very transaction that says so,
// and the reset does not stand in the queue behind him.
func TestFC82_WhoWaitsForADeviceGetsItClean(t *testing.T) {
	t.Parallel()
	w := newWorld()
	device, prod := w.scope("device", 1), w.scope("prod", 1)
	p := w.policies[device]
	p.OnUncleanEnd = lease.CleanAfter
	w.policies[device] = p
	p.OnUncleanEnd = lease.ReconcileAfter
	w.policies[prod] = p
	w.joins("a", "b", "lab")
	leave := func(l lease.Lease) {
		w.claims(l)
		w.do(decide.Release(l.Scope, lease.ReleaseRequest{Ref: ref(l), Why: lease.CallerGone, Quiescence: lease.Quiescence{Unknown: 1}}))
	}
	_, held := w.waits("a", nil, device)
	early, _ := w.waits("b", nil, device)
	leave(*held.Lease)
	_, a := w.requests("a", 0, nil, one(device)...)
	require.Equal(t, lease.Busy, a.Code, "nobody has to look: whoever does not wait hears that it is a matter of time")
	require.Contains(t, a.Detail, "it is reset first: ")
	late, a := w.waits("a", nil, device)
	require.Equal(t, lease.Queued, a.Code)
	require.Equal(t, lease.ScopeCleaning, w.waiters[early].ParkedFor)
	require.Regexp(t, "^cleaning: .*its process was gone", w.waiters[early].Parked, "older sidecars read the reason before the colon")
	_, held = w.waits("a", nil, prod)
	leave(*held.Lease)
	_, a = w.waits("b", nil, prod)
	require.Equal(t, lease.ScopeBlocked, a.Reason, "nobody knows when somebody will have looked")

	_, reset := w.requests("lab", 0, func(v *waitqueue.Waiter) { v.Purpose = lease.Clean }, one(device)...)
	require.Equal(t, lease.Acquired, reset.Code)
	w.claims(*reset.Lease)
	require.Equal(t, waitqueue.Waiting, w.waiters[early].State)
	w.do(decide.Cleaned(device, lease.CleanedRequest{ReleaseRequest: lease.ReleaseRequest{Ref: ref(*reset.Lease), Why: lease.Released}}))
	require.Equal(t, waitqueue.Granted, w.waiters[early].State)
	require.Equal(t, waitqueue.Waiting, w.waiters[late].State)
}
