package sweeper

import (
	"context"
	"fmt"
	"slices"
	"time"

	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/authority/internal/coordinator"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/lease"
)

const (
	// keepTransient is how long the node of one job is kept after its last visit, and its session after it
	// has expired.
	keepTransient = time.Hour
	// keepMachine is the same for a machine whose certificate has expired. A data loss waits no longer for it.
	keepMachine = coordinator.MaxAwaitedSilence
	// keepAwaited replaces keepTransient while no such node may be deleted.
	keepAwaited = 10 * 365 * 24 * time.Hour
	// sessionCheckInterval is the time between two searches for abandoned sessions.
	sessionCheckInterval = 10 * time.Minute
	// maxEndedSessions bounds one round. The next round continues after the next sweep.
	maxEndedSessions = 256
)

// recoveryNeeds says which nodes a data loss still needs. Only an operator may give a report up, by removing
// the node. So an awaited node and its session must stay.
//
// The sidecar of one job counts as having reported if it has ended cleanly with no unknown outcome. If it has
// ended cleanly without a report, it is awaited for as long as its session is retained. If it was killed, it is
// awaited without a limit.
type recoveryNeeds struct {
	isOpen     bool // a data loss keeps scopes closed, or awaits a tenant
	awaitsNode bool
	awaitsJob  bool // the node of one job
}

func (c *Maintenance) readRecoveryNeeds(ctx context.Context) (recoveryNeeds, error) {
	closed, err := c.listForgottenScopes(ctx)
	if err != nil {
		return recoveryNeeds{}, err
	}
	loss := c.cfg.Engine.DataLoss()
	if len(closed) == 0 && !loss.IsOpen() {
		return recoveryNeeds{}, nil
	}
	all, err := c.core.Reporters(ctx, earliestDataLoss(closed, loss))
	if err != nil {
		return recoveryNeeds{}, err
	}
	needs, checked := recoveryNeeds{isOpen: true}, map[tenantDataLoss]bool{}
	for _, r := range append(closed, coordinator.UnseenScopes(all, loss)...) {
		if checked[dataLossOf(r)] {
			continue
		}
		checked[dataLossOf(r)] = true
		for _, w := range coordinator.AwaitedReporters(all, r, c.core.LongestLostLease()) {
			needs.awaitsNode = true
			needs.awaitsJob = needs.awaitsJob || w.Transient
		}
	}
	return needs, nil
}

// listForgottenScopes lists the scopes that a data loss keeps closed.
func (c *Maintenance) listForgottenScopes(ctx context.Context) (closed []lease.Record, _ error) {
	walk := closedScopePager{store: c.cfg.Store, size: sweepLimit}
	for {
		page, isLast, err := walk.nextPage(ctx)
		if err != nil {
			return nil, err
		}
		closed = append(closed, slices.DeleteFunc(page, func(r lease.Record) bool { return !r.Forgotten })...)
		if isLast {
			return closed, nil
		}
	}
}

// retentionFor adds the retention of nodes to the configured one. Another PKI can issue certificates of any
// life, and also for a removed node. So without an issuer no decision is forgotten.
func (c *Maintenance) retentionFor(needs recoveryNeeds) store.Retention {
	keep := c.cfg.Retention
	keep.Now, keep.Transient = c.cfg.Engine.KeptUntil(), keepTransient
	if needs.awaitsJob {
		keep.Transient = keepAwaited
	}
	if !needs.awaitsNode {
		keep.Machines = keepMachine
	}
	if c.cfg.Issuer != nil {
		keep.Decided = max(c.cfg.Issuer.Life(), keep.Ended)
	}
	return keep
}

// endAbandonedSessions ends the sessions that killed sidecars have left open. No process resumes them, and
// their nodes cannot be deleted before. A node that does come back registers again.
func (c *Maintenance) endAbandonedSessions(ctx context.Context, needs recoveryNeeds) error {
	if needs.awaitsJob || c.cfg.Clock.Boot().Before(c.nextSessionCheck) {
		return nil
	}
	abandoned, err := c.listAbandonedSessions(ctx, needs)
	if err != nil {
		return err
	}
	for _, r := range abandoned {
		if c.cfg.Engine.History().Pause != 0 { // a data loss may have begun
			return nil
		}
		if _, err := c.core.EndSession(ctx, r); err != nil {
			return fmt.Errorf("node %s: %w", r.Node, err) // the next round continues
		}
		c.cfg.Log.Info("abandoned session ended", zap.String("node", r.Node), zap.String("reason", r.Reason))
	}
	if len(abandoned) == maxEndedSessions {
		c.isBehind = true
		return nil
	}
	c.nextSessionCheck = c.cfg.Clock.Boot().Add(sessionCheckInterval)
	return nil
}

// listAbandonedSessions returns at most maxEndedSessions. It reads only the nodes of expired sessions.
func (c *Maintenance) listAbandonedSessions(ctx context.Context, needs recoveryNeeds) (out []lease.RevokeRequest, _ error) {
	open, err := c.cfg.Store.Sessions(ctx)
	if err != nil {
		return nil, fmt.Errorf("list sessions: %w", err)
	}
	now := c.cfg.Engine.KeptUntil()
	for _, s := range open {
		if now.Sub(s.ExpiresAt) <= keepTransient {
			continue
		}
		named, err := c.cfg.Store.Named(ctx, s.Node)
		if err != nil {
			return nil, fmt.Errorf("read node %s: %w", s.Node, err)
		}
		n := coordinator.NodesByKey(named)[store.NodeKey(s.Node, s.Tenants)]
		r := lease.RevokeRequest{Node: s.Node, Tenants: s.Tenants, Actor: lease.Authority}
		switch {
		case n.Transient():
			r.Reason = "the sidecar of one job has not renewed it for an hour"
		case !needs.isOpen && isMachineGone(n, s, now): // a session that ends after a data loss can be awaited
			r.Reason = "the certificate of its node has expired, and it has not been renewed for a week"
		default:
			continue
		}
		out = append(out, r)
		if len(out) == maxEndedSessions {
			break
		}
	}
	return out, nil
}

// isMachineGone also waits a week after the last visit, because a node that enrols again has no session at first.
func isMachineGone(n store.Node, s lease.Session, now time.Time) bool {
	end := n.Certificate.ExpiresAt
	hasExpired := !end.IsZero() && end.Before(now)
	return hasExpired && now.Sub(s.ExpiresAt) > keepMachine && now.Sub(n.SeenAt) > keepMachine
}
