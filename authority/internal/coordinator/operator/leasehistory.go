package operator

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/forgeyard/concurrency/authority/internal/auth/access"
	"github.com/forgeyard/concurrency/authority/internal/coordinator"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/input"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/auditaction"
)

// The bounds of the search for the first stale write of a lease. The audit log has no index by lease.
const (
	rejectionWindow   = 15 * time.Minute // after the end of the lease
	maxRejectionLines = 100
)

// LeaseHistory is one lease, with what its job has written.
type LeaseHistory struct {
	Lease       lease.Lease
	Effects     []lease.Evidence // the newest first
	IsTruncated bool             // the store has more effects than these
	// FirstRejection is the audit line of the first stale write. It is nil if there was none, or if it
	// was reported long after the end of the lease.
	FirstRejection *lease.Audit
}

// LeaseHistory reads a lease for a user. Until the node has accounted for the lease, the store has only
// the effects that were open at a heartbeat, so the sidecar is asked for the latest ones.
func (c *Coordinator) LeaseHistory(ctx context.Context, p access.Operator, id string) (LeaseHistory, error) {
	l, err := c.loadReadableLease(ctx, p, strings.ToUpper(id))
	if err != nil {
		return LeaseHistory{}, err
	}
	stored, err := c.cfg.Store.EffectsUnder(ctx, l, maxEffects+1)
	if err != nil {
		return LeaseHistory{}, fmt.Errorf("read effects: %w", err)
	}
	view := ViewOf(p)
	h := LeaseHistory{Lease: view.Lease(l), Effects: stored[:min(len(stored), maxEffects)], IsTruncated: len(stored) > maxEffects}
	if l.HasJob() && !l.Accounted {
		h.Effects = c.mergeSidecarEffects(ctx, l, h.Effects)
	}
	slices.SortFunc(h.Effects, func(a, b lease.Evidence) int {
		return cmp.Or(b.Effect.StartedAt.Compare(a.Effect.StartedAt), strings.Compare(b.Effect.ID, a.Effect.ID))
	})
	for i, e := range h.Effects {
		h.Effects[i].Effect.Reason = view.Text(e.Effect.Reason)
	}
	h.FirstRejection, err = c.findFirstRejection(ctx, view, l)
	return h, err
}

// FindLeases returns those of the leases with these ids that are still stored, and that the user reads. It
// reads one row for each id.
func (c *Coordinator) FindLeases(ctx context.Context, p access.Operator, ids []string) (map[string]*lease.Lease, error) {
	found := map[string]*lease.Lease{}
	for _, id := range slices.Compact(slices.Sorted(slices.Values(ids))) {
		l, err := c.cfg.Store.Lease(ctx, id)
		if err != nil {
			return nil, fmt.Errorf("read lease: %w", err)
		}
		if l != nil && p.Reads(l.Scope) {
			found[id] = new(ViewOf(p).Lease(*l))
		}
	}
	return found, nil
}

// loadReadableLease returns the same error for an unknown lease and for one that the user may not read.
func (c *Coordinator) loadReadableLease(ctx context.Context, p access.Operator, id string) (lease.Lease, error) {
	if err := cmp.Or(checkReadRole(p), input.CheckULID("id", id)); err != nil {
		return lease.Lease{}, err
	}
	l, err := c.cfg.Store.Lease(ctx, id)
	if err != nil {
		return lease.Lease{}, fmt.Errorf("read lease: %w", err)
	}
	if l == nil || !p.Reads(l.Scope) {
		return lease.Lease{}, fmt.Errorf("lease %s: %w: no lease that you can see has this id. Ended leases are kept for retention.ended", id, coordinator.ErrNotFound)
	}
	return *l, nil
}

// mergeSidecarEffects adds the latest effects of l in the journal of its sidecar to the stored ones.
func (c *Coordinator) mergeSidecarEffects(ctx context.Context, l lease.Lease, stored []lease.Evidence) []lease.Evidence {
	latest, _ := c.fetchLatestEffects(ctx, l) // without a response, the stored ones are all that is known
	for _, e := range latest {
		if e.Lease != l.ID {
			continue
		}
		reported := lease.Evidence{Effect: e, Node: l.Node}
		at := slices.IndexFunc(stored, func(s lease.Evidence) bool { return s.Effect.ID == e.ID })
		if at < 0 {
			stored = append(stored, reported)
		} else if reported.Newer(stored[at]) {
			stored[at] = reported
		}
	}
	return stored
}

func (c *Coordinator) findFirstRejection(ctx context.Context, v View, l lease.Lease) (*lease.Audit, error) {
	if l.RejectedWrites() == 0 {
		return nil, nil
	}
	filter := store.AuditFilter{
		Since:   l.EndedAt,
		Until:   l.EndedAt.Add(rejectionWindow),
		Actions: []string{auditaction.WriteRejected},
		Within:  [][]string{{l.Scope.String()}},
	}
	lines, err := c.cfg.Store.FindAudit(ctx, filter, nil, maxRejectionLines)
	if err != nil {
		return nil, fmt.Errorf("find the first stale write: %w", err)
	}
	for _, line := range lines {
		if line.Lease == l.ID {
			return new(v.Audit(line.Audit)), nil
		}
	}
	return nil, nil
}
