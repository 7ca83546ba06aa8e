package coordinator

import (
	"context"
	"fmt"
	"slices"
	"time"

	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/authority/internal/engine/decide"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
)

// SettleAll ends what has expired in the scopes and serves their queues. It logs each failure.
func (c *Core) SettleAll(ctx context.Context, due []scope.Scope) {
	commands := make([]decide.Command, len(due))
	for i, s := range due {
		commands[i].Action = decide.Serve([]scope.Scope{s})
	}
	for i, r := range c.cfg.Engine.DoAll(ctx, commands) {
		if r.Err != nil {
			c.cfg.Log.Warn("settle", zap.Stringer("scope", due[i]), zap.Error(r.Err))
		}
	}
}

// SettleLater starts a SettleAll that outlives ctx. It blocks only if Config.Serial is set.
func (c *Core) SettleLater(ctx context.Context, due []scope.Scope) {
	ctx = context.WithoutCancel(ctx)
	if c.cfg.Serial {
		c.SettleAll(ctx, due)
		return
	}
	go c.SettleAll(ctx, due)
}

// recheckTimeout bounds one RecheckQueues; what it misses the next one finds.
const recheckTimeout = 10 * time.Second

// RecheckQueues marks every queue as due, so that the next sweep checks it. Call it after a change
// of the policies, for example of a capacity (FC-40). It blocks for at most recheckTimeout.
func (c *Core) RecheckQueues() {
	ctx, cancel := context.WithTimeout(context.Background(), recheckTimeout)
	defer cancel()
	if err := c.cfg.Store.Rouse(ctx); err != nil {
		c.cfg.Log.Error("queues were not checked again after a change of the policies", zap.Error(err))
	}
}

// Parting describes the leases that still drain after a node's session has ended.
type Parting struct {
	Leases   int           // of the node, which drain
	Scopes   []scope.Scope // of those leases
	SilentIn time.Duration // when the last of them can be granted to others
	// Earlier is zero unless the node was in that state already.
	Earlier EarlierDecision
}

// EarlierDecision says who had revoked or removed a node before a decision that repeats it.
type EarlierDecision struct {
	By     string
	At     time.Time
	Reason string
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
	for _, l := range held {
		scopes = append(scopes, l.Scope)
	}
	c.SettleAll(context.WithoutCancel(ctx), scopes)
	out := Parting{Leases: len(held), Scopes: scopes, SilentIn: a.RetryAfter}
	rules := c.Facts(c.cfg.Engine.StoreNow())
	for _, l := range held {
		s := lease.Session{ID: l.Session} // a lease that drains since an earlier decision has its own deadline
		if a.Session != nil && a.Session.ID == l.Session {
			s = *a.Session
		}
		end := rules.ForecastEnd(c.cfg.Policies.Find(l.Scope).Policy, l, s)
		out.SilentIn = max(out.SilentIn, end.Sub(rules.Now))
	}
	return out, nil
}

// recallDelegations recalls those of the scopes that match a pattern. It also locks the scopes whose holder
// may get one, so that a release in flight is either recalled or sees what was committed before this call.
func (c *Core) recallDelegations(ctx context.Context, pattern, why string) (anyHeld bool, _ error) {
	held, err := c.listLeasesIfDelegating(ctx, pattern, lease.Holder{})
	var commands []decide.Command
	for _, l := range held {
		if !l.IsRecalled() && (l.IsDelegation() || c.cfg.Policies.Find(l.Scope).Policy.AllowsDelegation(l.Scope)) {
			commands = append(commands, decide.Command{Action: decide.Recall(l.Scope, why)})
		}
	}
	for _, r := range c.cfg.Engine.DoAll(ctx, commands) {
		if r.Err != nil {
			return true, fmt.Errorf("recall the delegations of %s: %w", pattern, r.Err)
		}
	}
	return len(held) > 0, err
}

// RecallAndWait recalls the delegations of a pattern, and blocks for up to lease.RecallTimeout. It returns
// those that have not ended by then.
func (c *Core) RecallAndWait(ctx context.Context, pattern, why string) ([]lease.Lease, error) {
	if anyHeld, err := c.recallDelegations(ctx, pattern, why); err != nil || !anyHeld {
		return nil, err
	}
	for waited := time.Duration(0); ; {
		left, err := c.listDelegations(ctx, pattern)
		if err != nil || len(left) == 0 || waited >= lease.RecallTimeout {
			return left, err
		}
		pause := min(waited+10*time.Millisecond, lease.RecallTimeout-waited)
		c.cfg.Sleep(pause)
		waited += pause
	}
}

// RecallAfterReload recalls every delegation. It blocks for at most recheckTimeout.
func (c *Core) RecallAfterReload(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, recheckTimeout)
	defer cancel()
	if _, err := c.recallDelegations(ctx, "*", "the configuration was reloaded"); err != nil {
		c.cfg.Log.Error("delegations were not recalled: the new configuration applies to them within a minute", zap.Error(err))
	}
}

// RecallForHandovers recalls the delegations for which a handover waits.
func (c *Core) RecallForHandovers(ctx context.Context) error {
	domains := c.cfg.Engine.Domains().Map()
	if !domains.HandsOver() {
		return nil
	}
	all, err := c.listDelegations(ctx, "*")
	var due []scope.Scope
	for _, d := range all {
		if !d.IsRecalled() && domains.Of(d.Scope.String()).Handover.To != "" {
			due = append(due, d.Scope)
		}
	}
	c.SettleAll(ctx, due)
	return err
}

func (c *Core) listDelegations(ctx context.Context, pattern string) ([]lease.Lease, error) {
	return c.listLeasesIfDelegating(ctx, pattern, lease.Holder{Kind: lease.HolderDelegation})
}

// listLeasesIfDelegating reads nothing for an authority that does not use delegation.
func (c *Core) listLeasesIfDelegating(ctx context.Context, pattern string, holder lease.Holder) ([]lease.Lease, error) {
	if !c.cfg.Policies.HasDelegated() {
		return nil, nil
	}
	held, err := c.cfg.Store.Leases(ctx, store.LeaseFilter{Scopes: store.Selection{}.And(pattern), Holder: holder})
	if err != nil {
		return nil, fmt.Errorf("list the delegations of %s: %w", pattern, err)
	}
	return held, nil
}
