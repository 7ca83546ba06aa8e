package memory

import (
	"context"
	"slices"
	"time"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/idempotency"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/reservation"
	"github.com/forgeyard/concurrency/shared/rules/waitqueue"
)

// PruneSteps implements store.Store with one step for all tables. It does not count its rows, so it is never repeated.
func (s *Store) PruneSteps(keep store.Retention) []store.PruneStep {
	prune := func(ctx context.Context, limit int) (int, error) { return 0, s.prune(ctx, keep, limit) }
	return []store.PruneStep{{Table: "all", Delete: prune}}
}

// prune deletes at most limit rows of each kind. It skips rows that are locked.
func (s *Store) prune(ctx context.Context, keep store.Retention, limit int) error {
	return s.runWrite(ctx, "Prune", func(c *call) error {
		now := c.now()
		if isSetAndBefore(keep.Now, now) {
			now = keep.Now
		}
		c.commands.prune(limit, func(cmd *commandRow) bool { return isSetAndBefore(cmd.at, now.Add(-keep.Commands)) })
		c.keys.prune(limit, func(k *idempotency.Record) bool {
			return isSetAndBefore(k.KeepUntil, now) && c.isLockFree(lockName{lockKey, k.Name.ID().String()})
		})
		c.pruneChanges(limit)
		c.pruneEnded(now.Add(-keep.Ended), limit)
		c.pruneNodes(now, keep, limit)
		c.pruneMachines(now, keep, limit)
		c.audit.prune(now.Add(-keep.Audit), limit)
		return nil
	})
}

func (c *call) pruneEnded(until time.Time, limit int) {
	c.leases.prune(limit, func(l *lease.Lease) bool { return !isHeld(l) && !l.Unsettled && isSetAndBefore(l.EndedAt, until) })
	c.effects.prune(limit, func(e *lease.Evidence) bool {
		return isSetAndBefore(e.ReportedAt, until) && !c.hasHeldOrUnsettledLease(e)
	})
	c.sessions.prune(limit, func(s *lease.Session) bool {
		named := len(c.heldOfSession.of[s.ID])+len(c.waitingOfSession.of[s.ID]) > 0
		return !isOpen(s) && isSetAndBefore(s.EndedAt, until) && !named && c.isLockFree(lockName{lockSession, s.ID})
	})
	c.waiters.prune(limit, func(w *waitqueue.Waiter) bool { return isSetAndBefore(w.EndedAt, until) })
	c.reservations.prune(limit, func(p *reservation.Reservation) bool { return isSetAndBefore(p.EndedAt, until) })
	c.tokens.prune(limit, func(t *store.JoinToken) bool { return isSetAndBefore(t.ExpiresAt, until) })
}

func (c *call) pruneNodes(now time.Time, keep store.Retention, limit int) {
	inSession := map[string]bool{}
	for _, s := range c.sessions.scan(isOpen) {
		inSession[s.Node] = true
	}
	c.nodes.prune(limit, func(n *nodeRow) bool {
		until := now.Add(-keep.Transient)
		if !n.ReportedAt.IsZero() {
			until = now.Add(-max(keep.Ended, keep.Transient))
		}
		return n.Transient() && !inSession[n.Name] && isSetAndBefore(n.SeenAt, until) && n.ReportedAt.Before(until)
	})
}

// pruneMachines deletes the nodes of store.Retention.Machines.
func (c *call) pruneMachines(now time.Time, keep store.Retention, limit int) {
	if keep.Machines == 0 {
		return
	}
	inUse, hasSession := map[string]bool{}, map[string]bool{}
	for _, s := range c.sessions.scan(matchAll) {
		hasSession[s.Node] = true
		inUse[s.Node] = inUse[s.Node] || isOpen(s)
	}
	for _, l := range slices.Concat(c.held.rows, c.unsettled.rows) {
		inUse[l.Node] = true
	}
	c.nodes.prune(limit, func(n *nodeRow) bool {
		isGone := isSetAndBefore(n.Certificate.ExpiresAt, now) && isSetAndBefore(n.SeenAt, now.Add(-keep.Machines))
		excusesSessions := n.State == store.NodeRemoved || !n.ReportedAt.IsZero()
		isNeeded := inUse[n.Name] || excusesSessions && hasSession[n.Name]
		return isGone && !isNeeded && !n.keepsDecision(now, keep.Decided)
	})
}

// keepsDecision reports whether the node has a decision of an operator that must not be deleted yet.
func (n *nodeRow) keepsDecision(now time.Time, keep time.Duration) bool {
	if n.ChangedAt.IsZero() {
		return false
	}
	life := n.Certificate.ExpiresAt.Sub(n.Certificate.IssuedAt)
	return n.State == store.NodeRevoked || keep == 0 || !n.ChangedAt.Add(max(keep, life)).Before(now)
}

// isSetAndBefore reports whether at is set and earlier than until.
func isSetAndBefore(at, until time.Time) bool { return !at.IsZero() && at.Before(until) }
