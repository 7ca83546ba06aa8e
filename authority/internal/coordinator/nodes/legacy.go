package nodes

import (
	"context"
	"fmt"
	"slices"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/auditaction"
)

// Data 0.3: it has recorded the lowering of an ordinal only in the audit log.

// recentOrdinalMoves is among how many imports of an ordinal a lowering is looked for.
const recentOrdinalMoves = 100

// isTakenBackInAuditLog reports whether a lowering that the record lacks has taken back the success of a lease.
func (c *Coordinator) isTakenBackInAuditLog(ctx context.Context, rec lease.Record, r Ref) (bool, error) {
	lines, err := c.findLastLowerings(ctx, rec)
	if err != nil {
		return false, fmt.Errorf("read audit log: %w", err)
	}
	for _, line := range lines {
		isInRecord := rec.Lowering != lease.Lowering{} && line.Epoch <= rec.Lowering.Epoch
		if isInRecord || line.Epoch < r.Epoch {
			continue
		}
		// The ordinal of a lease that was held at that time still counts.
		held, err := c.cfg.Store.Leases(ctx, store.LeaseFilter{Scope: rec.Scope, Search: r.Lease, Ended: true, AliveAfter: line.At, Limit: 1})
		if err != nil {
			return false, fmt.Errorf("read lease: %w", err)
		}
		if len(held) == 0 {
			return true, nil
		}
	}
	return false, nil
}

// findLastLowerings returns the last lowering by an operator of this site, and the last one from another site
// unless the record has one.
func (c *Coordinator) findLastLowerings(ctx context.Context, rec lease.Record) ([]store.AuditLine, error) {
	on := rec.Scope.String()
	lines, err := c.cfg.Store.FindAudit(ctx, store.AuditFilter{On: &on, Actions: []string{auditaction.OrdinalLowered}}, nil, 1)
	if err != nil || rec.Lowering != (lease.Lowering{}) {
		return lines, err
	}
	moves, err := c.cfg.Store.FindAudit(ctx, store.AuditFilter{On: &on, Actions: []string{auditaction.OrdinalMoved}}, nil, recentOrdinalMoves)
	if i := slices.IndexFunc(moves, movesOrdinalDown); i >= 0 {
		lines = append(lines, moves[i])
	}
	return lines, err
}

func movesOrdinalDown(line store.AuditLine) bool {
	var from, to uint64
	_, err := fmt.Sscanf(line.Reason, "from %d to %d", &from, &to)
	return err == nil && to < from
}
