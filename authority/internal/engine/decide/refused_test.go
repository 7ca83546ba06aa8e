package decide_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/internal/engine/decide"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/refusal"
	"github.com/forgeyard/concurrency/shared/rules/waitqueue"
	"github.com/forgeyard/concurrency/shared/scope"
)

// busyScope has a scope with a holder and one waiter, and a free one.
type busyScope struct {
	*world
	prod, free scope.Scope
	first      string
}

func (j busyScope) cancelRequest(id string) string {
	j.runActions(decide.Cancel(j.waiters[id].Scopes(), "b", "nonce-b", id))
	return id
}

func (j busyScope) submitRefusedRequest(wait time.Duration, change func(*waitqueue.Waiter), scopes ...scope.Scope) string {
	id, _ := j.submitRequest("b", wait, change, askOneUnitEach(scopes...)...)
	return id
}

func (j busyScope) blockProd() {
	rec := j.scopeRecord(j.prod)
	rec.State, rec.Reason = lease.Blocked, "somebody has to look"
	j.records[j.prod.ID()] = rec
	j.runActions(decide.Serve([]scope.Scope{j.prod}))
}

func TestEveryRefusalIsReportedWithWhatWasInItsWay(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		want          lease.Reason
		ahead, others int
		ends          func(busyScope) string
	}{
		{refusal.Busy, 1, 1, func(j busyScope) string { return j.submitRefusedRequest(0, nil, j.free, j.prod) }},
		{lease.GroupBusy, 1, 1, func(j busyScope) string {
			return j.submitRefusedRequest(time.Hour, func(v *waitqueue.Waiter) { v.Mode = lease.ModeRejectNew }, j.prod)
		}},
		{lease.SelfDeadlock, 1, 1, func(j busyScope) string {
			return j.submitRefusedRequest(time.Hour, func(v *waitqueue.Waiter) { v.Lineage = "run" }, j.prod)
		}},
		{lease.QueueFull, 1, 1, func(j busyScope) string {
			p := j.policies[j.prod]
			p.QueueLimit = 1
			j.policies[j.prod] = p
			return j.submitRefusedRequest(time.Hour, nil, j.prod)
		}},
		{lease.ScopeBlocked, 0, 1, func(j busyScope) string { j.blockProd(); return j.submitRefusedRequest(time.Hour, nil, j.free, j.prod) }},
		{lease.ScopeBlocked, 0, 0, func(j busyScope) string { j.blockProd(); return j.cancelRequest(j.first) }},
		{lease.Cancelled, 0, 0, func(j busyScope) string { return j.cancelRequest(j.first) }},
		{lease.WaitOver, 1, 1, func(j busyScope) string { return j.cancelRequest(j.submitRefusedRequest(time.Second, nil, j.prod)) }},
		{lease.WaitOver, 1, 1, func(j busyScope) string {
			id := j.submitRefusedRequest(2*time.Second, nil, j.prod)
			j.now = j.now.Add(3 * time.Second)
			j.sweepDueScopes()
			return id
		}},
		{lease.ReplacedByNewer, 0, 0, func(j busyScope) string {
			j.submitRefusedRequest(time.Hour, func(v *waitqueue.Waiter) { v.Mode = lease.ModeCancelPrevious }, j.prod)
			return j.first
		}},
	} {
		j := busyScope{world: newWorld()}
		j.prod, j.free = j.addScope("prod", 1), j.addScope("free", 1)
		j.openSessions("a", "b")
		_, held := j.submitWaiting("a", func(v *waitqueue.Waiter) { v.Lineage, v.Supersedable = "run", true }, j.prod)
		j.claimLease(*held.Lease)
		j.first, _ = j.submitWaiting("b", func(v *waitqueue.Waiter) { v.Supersedable = true }, j.prod)
		require.Empty(t, j.refused, "a grant and a wait are no refusals")

		id := c.ends(j)
		require.Len(t, j.refused, 1, c.want)
		r := j.refused[0]
		require.Equal(t, []any{id, c.want, j.prod, j.now}, []any{r.ID(), r.Reason, r.Scope, r.At})
		require.Equal(t, held.Lease.ID, r.Held[j.prod][0].ID, c.want)
		require.Equal(t, c.others, r.Queued, c.want)
		require.Len(t, r.Ahead, c.ahead, c.want)
	}
}
