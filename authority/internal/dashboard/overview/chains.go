package overview

import (
	"github.com/forgeyard/concurrency/authority/internal/coordinator/operator"
	"github.com/forgeyard/concurrency/shared/rules/waitqueue"
)

// Chain is a request that waits in several queues, with those queued behind it at free scopes.
type Chain struct {
	Waiter *waitqueue.Waiter
	Busy   []*Scope // that it waits for
	Kept   []*Scope // that are free, but set aside for it while others wait behind it
}

// Chains returns the first requests that need several scopes and cannot have one of them.
func (b *Board) Chains(limit int) (out []Chain) {
	for _, w := range b.Waiters {
		if len(w.ScopeRequests) < 2 || len(out) == limit {
			continue
		}
		c := Chain{Waiter: w}
		for _, a := range w.ScopeRequests {
			switch s := b.scopes[a.Scope]; {
			case s == nil: // the user does not read it
			case s.Status != operator.StatusKept && s.Status != operator.StatusFree:
				c.Busy = append(c.Busy, s)
			case len(s.Queue) > 1 && s.Queue[0] == w && w.Parked == "":
				c.Kept = append(c.Kept, s)
			}
		}
		if len(c.Busy)+len(c.Kept) > 0 {
			out = append(out, c)
		}
	}
	return out
}
