package coordinator

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/forgeyard/concurrency/authority/internal/engine/decide"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
)

// Parting describes the leases that still drain after a node's session has ended.
type Parting struct {
	Leases   int           // of the node, which drain
	SilentIn time.Duration // when the last of them can be granted to others

	scopes string // of those leases, a line each; a slice would make the released type incomparable
}

// Scopes lists the scopes of the leases.
func (p Parting) Scopes() (all []scope.Scope) {
	for name := range strings.Lines(p.scopes) {
		s, _ := scope.Parse(strings.TrimSuffix(name, "\n")) // it was stored
		all = append(all, s)
	}
	return all
}

// EndSession ends the node's session, if it has one, and lets its leases drain. The
// sweeper does what is left when this replica dies in between.
func (c *Core) EndSession(ctx context.Context, r lease.RevokeRequest) (Parting, error) {
	a, _, err := c.Do(ctx, decide.Command{Action: decide.Revoke(r)})
	if err != nil {
		return Parting{}, fmt.Errorf("end session: %w", err)
	}
	if s := a.Session; s != nil { // the sidecar fetches its set, is rejected and stops, whichever replica it uses
		c.cfg.NotifyMoved([]decide.Moved{{Session: s.ID, Node: s.Node, Version: s.Version(c.cfg.Engine.History().Generation)}})
	}
	held, err := c.cfg.Store.Leases(ctx, store.LeaseFilter{Node: r.Node})
	if err != nil {
		return Parting{}, err
	}
	held = slices.DeleteFunc(held, func(l lease.Lease) bool { return !lease.SameNode(r.Tenants, []string{l.Scope.Tenant()}) })
	scopes := make([]scope.Scope, 0, len(held))
	var names strings.Builder
	for _, l := range held {
		scopes = append(scopes, l.Scope)
		fmt.Fprintln(&names, l.Scope)
	}
	c.SettleAll(context.WithoutCancel(ctx), scopes)
	out := Parting{Leases: len(held), SilentIn: a.RetryAfter, scopes: names.String()}
	now := c.cfg.Engine.StoreNow()
	for _, l := range held {
		if l.State == lease.Draining { // since an earlier decision
			out.SilentIn = max(out.SilentIn, l.DrainUntil.Add(c.cfg.LockDelay).Sub(now))
		}
	}
	return out, nil
}
