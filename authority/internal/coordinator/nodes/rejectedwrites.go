package nodes

import (
	"context"
	"errors"
	"fmt"
	"math"

	"github.com/forgeyard/concurrency/authority/internal/auth/access"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/input"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/auditaction"
	"github.com/forgeyard/concurrency/shared/text/safetext"
	"github.com/forgeyard/concurrency/shared/text/timetext"
)

const (
	// maxRejectedLeases bounds the leases of one report.
	maxRejectedLeases = 64
	// maxFirstWrite bounds RejectedWrites.First, in bytes.
	maxFirstWrite = 400
)

// RejectedWrites is how many writes a node has rejected because their lease was lost, superseded or ended.
type RejectedWrites struct {
	Scope string
	Lease string
	Epoch epoch.Epoch
	Total uint64
	First string // describes the first of them
}

// RecordRejectedWrites stores the totals that are higher than before, and adds an audit line for each lease that
// had none. It ignores a lease that is unknown or not the caller's. retry has the leases that have not ended yet,
// or that changed meanwhile.
func (c *Coordinator) RecordRejectedWrites(ctx context.Context, caller Caller, reports []RejectedWrites) (retry []string, err error) {
	if err := checkRejectedWrites(reports); err != nil {
		return nil, err
	}
	if err := c.cfg.Engine.CheckRenewalsAllowed(); err != nil {
		return nil, err
	}
	for _, r := range reports {
		l, err := c.cfg.Store.Lease(ctx, r.Lease)
		if err != nil {
			return nil, err
		}
		if l == nil || !r.isForOwnLease(caller, *l) {
			continue
		}
		if l.State != lease.Ended { // the rules own the row until then
			retry = append(retry, l.ID)
			continue
		}
		err = r.markLease(ctx, c.cfg.Store, *l)
		if errors.Is(err, store.ErrConflict) {
			retry = append(retry, l.ID)
		} else if err != nil {
			return nil, err
		}
	}
	return retry, nil
}

func checkRejectedWrites(reports []RejectedWrites) error {
	if len(reports) > maxRejectedLeases {
		return &input.Error{Field: "leases", Value: fmt.Sprint(len(reports)), Problem: fmt.Sprintf("must be at most %d", maxRejectedLeases)}
	}
	for _, r := range reports {
		if err := input.CheckULID("lease", r.Lease); err != nil {
			return err
		}
		if len(r.First) > maxFirstWrite {
			return &input.Error{Field: "first", Value: input.Clip(r.First), Problem: fmt.Sprintf("must have at most %d bytes", maxFirstWrite)}
		}
	}
	return nil
}

func (r RejectedWrites) isForOwnLease(caller Caller, l lease.Lease) bool {
	isNamed := l.Scope.String() == r.Scope && l.Epoch == r.Epoch
	return isNamed && l.Node == caller.Node && access.NodeMay(caller.Node, caller.Tenants, l.Scope) == nil
}

func (r RejectedWrites) markLease(ctx context.Context, db store.Evidence, l lease.Lease) error {
	stored := l.RejectedWrites()
	total := min(r.Total, math.MaxInt32)
	if total <= stored {
		return nil
	}
	var lines []lease.Audit
	if stored == 0 {
		lines = append(lines, r.toAuditLine(l))
	}
	return db.MarkEndedLease(ctx, l, l.MarkRejectedWrites(total).Marks, lines)
}

func (r RejectedWrites) toAuditLine(l lease.Lease) lease.Audit {
	return lease.Audit{
		Actor:  "node " + l.Node,
		Action: auditaction.WriteRejected,
		Scope:  l.Scope.String(),
		Lease:  l.ID,
		Node:   l.Node,
		Epoch:  l.Epoch,
		Reason: fmt.Sprintf("%s was not sent: the lease of %s ended at %s (%s)",
			safetext.Visible(r.First), l.Holder, timetext.Format(l.EndedAt.UTC()), l.EndReason),
	}
}
