package engine_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/internal/engine/decide"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/waitqueue"
	"github.com/forgeyard/concurrency/shared/scope"
)

// Whoever is replaced may wait for more scopes than the newer request names: the
// transaction finds that out, and locks them too.
func TestWhatIsReplacedIsLockedWhole(t *testing.T) {
	t.Parallel()
	for name, open := range listFixtureStores() {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			y := newQueueFixture(t, open(t), func(decide.Outcome) {}, 1, 1, 1)
			group, other := y.scopes[0], y.scopes[1]
			request := func(mode lease.Mode, scopes ...scope.Scope) (waitqueue.Waiter, lease.Answer) {
				r := y.newRandomRequest(time.Minute)
				r.Waiter.ScopeRequests = nil
				r.Waiter.Mode = mode
				r.Waiter.Supersedable = true
				for _, s := range scopes {
					r.Waiter.ScopeRequests = append(r.Waiter.ScopeRequests, waitqueue.ScopeRequest{Scope: s, Units: 1, Lease: newCommandID("").ID})
				}
				return r.Waiter, y.runAction(decide.Submit(r))
			}
			_, held := request(lease.ModeQueue, other)
			replaced, a := request(lease.ModeQueue, group, other)
			require.Equal(t, lease.Queued, a.Code)
			_, a = request(lease.ModeCancelPrevious, group)
			require.Equal(t, lease.Acquired, a.Code, a.Detail)

			all, err := y.store.Waiters(t.Context(), store.WaiterFilter{IDs: []string{replaced.ID}, Ended: true})
			require.NoError(t, err)
			require.Equal(t, lease.ReplacedByNewer, all[0].Reason)
			v, err := y.store.Scope(t.Context(), other)
			require.NoError(t, err)
			require.Equal(t, held.Epoch, v.Record.Epoch)
			require.Zero(t, v.Record.Queued)
		})
	}
}
