package decide_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/internal/engine/decide"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/refusal"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/shared/waitqueue"
)

// jam has a scope with a holder and one waiter, and a free one.
type jam struct {
	*world
	prod, free scope.Scope
	first      string
}

func (j jam) cancels(id string) string {
	j.do(decide.Cancel(j.waiters[id].Scopes(), "b", "nonce-b", id))
	return id
}

func (j jam) refuses(wait time.Duration, change func(*waitqueue.Waiter), scopes ...scope.Scope) string {
	id, _ := j.requests("b", wait, change, one(scopes...)...)
	return id
}

func (j jam) blocks() {
	rec := j.record(j.prod)
	rec.State, rec.Reason = lease.Blocked, "somebody has to look"
	j.records[j.prod.ID()] = rec
	j.do(decide.Serve([]scope.Scope{j.prod}))
}

func TestEveryRefusalIsReportedWithWhatWasInItsWay(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		want          lease.Reason
		ahead, others int
		ends          func(jam) string
	}{
		{refusal.Busy, 1, 1, func(j jam) string { return j.refuses(0, nil, j.free, j.prod) }},
		{lease.GroupBusy, 1, 1, func(j jam) string {
			return j.refuses(time.Hour, func(v *waitqueue.Waiter) { v.Mode = lease.ModeRejectNew }, j.prod)
		}},
		{lease.SelfDeadlock, 1, 1, func(j jam) string {
			return j.refuses(time.Hour, func(v *waitqueue.Waiter) { v.Lineage = "run" }, j.prod)
		}},
		{lease.QueueFull, 1, 1, func(j jam) string {
			p := j.policies[j.prod]
			p.QueueLimit = 1
			j.policies[j.prod] = p
			return j.refuses(time.Hour, nil, j.prod)
		}},
		{lease.ScopeBlocked, 0, 1, func(j jam) string { j.blocks(); return j.refuses(time.Hour, nil, j.free, j.prod) }},
		{lease.ScopeBlocked, 0, 0, func(j jam) string { j.blocks(); return j.cancels(j.first) }},
		{lease.Cancelled, 0, 0, func(j jam) string { return j.cancels(j.first) }},
		{lease.WaitOver, 1, 1, func(j jam) string { return j.cancels(j.refuses(time.Second, nil, j.prod)) }},
		{lease.WaitOver, 1, 1, func(j jam) string {
			id := j.refuses(2*time.Second, nil, j.prod)
			j.now = j.now.Add(3 * time.Second)
			j.sweep()
			return id
		}},
		{lease.ReplacedByNewer, 0, 0, func(j jam) string {
			j.refuses(time.Hour, func(v *waitqueue.Waiter) { v.Mode = lease.ModeCancelPrevious }, j.prod)
			return j.first
		}},
	} {
		j := jam{world: newWorld()}
		j.prod, j.free = j.scope("prod", 1), j.scope("free", 1)
		j.joins("a", "b")
		_, held := j.waits("a", func(v *waitqueue.Waiter) { v.Lineage, v.Supersedable = "run", true }, j.prod)
		j.claims(*held.Lease)
		j.first, _ = j.waits("b", func(v *waitqueue.Waiter) { v.Supersedable = true }, j.prod)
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
