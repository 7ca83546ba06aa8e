package operator

import (
	"context"
	"fmt"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/lease"
)

// maxSearchedForSuccess is among how many of the last leases of a scope its last success is looked for. No index
// serves that search, so this bounds its cost.
const maxSearchedForSuccess = 20000

// explainLastSuccess adds the last lease of the scope that has succeeded with an ordinal or an operation.
func (c *Coordinator) explainLastSuccess(ctx context.Context, v View, rec lease.Record, x *Explanation) error {
	last, err := c.findNewestLease(ctx, store.LeaseFilter{Scope: rec.Scope, NamedSuccess: true, AmongLast: maxSearchedForSuccess})
	if err != nil {
		return err
	}
	late, err := c.findLateSuccess(ctx, rec)
	if err != nil {
		return err
	}
	if late != nil && (last == nil || late.Epoch > last.Epoch) {
		last = late
	}
	if last != nil {
		x.LastSuccess = new(v.Lease(*last))
	}
	return nil
}

// findLateSuccess returns the last lease whose ordinal was recorded, if that lease lacks the result. Its node or an
// operator has then reported the success after its end. Otherwise it returns nil.
func (c *Coordinator) findLateSuccess(ctx context.Context, rec lease.Record) (*lease.Lease, error) {
	if rec.OrdinalEpoch == 0 || rec.Lowering.TakesBack(rec.OrdinalEpoch) {
		return nil, nil
	}
	l, err := c.findNewestLease(ctx, store.LeaseFilter{Scope: rec.Scope, After: &store.Cursor{Epoch: rec.OrdinalEpoch + 1}})
	if l == nil || l.Epoch != rec.OrdinalEpoch {
		return nil, err
	}
	isRecorded := l.Ordinal != 0 && l.Ordinal <= rec.Ordinal // after a data loss the epoch can be a guess
	if !isRecorded || l.State != lease.Ended || l.IsNamedSuccess() {
		return nil, nil
	}
	return l, nil
}

// findNewestLease searches the history of one scope. It returns nil if no lease matches.
func (c *Coordinator) findNewestLease(ctx context.Context, f store.LeaseFilter) (*lease.Lease, error) {
	f.Ended = true
	f.Limit = 1
	found, err := c.cfg.Store.Leases(ctx, f)
	if err != nil {
		return nil, fmt.Errorf("find the last success: %w", err)
	}
	if len(found) == 0 {
		return nil, nil
	}
	return &found[0], nil
}

// adviseLastSuccess says what is live, and who has put it there. After a rollback that is not the highest ordinal.
func adviseLastSuccess(x Explanation) []string {
	l := x.LastSuccess
	if l == nil && x.Ordinal != 0 {
		return []string{fmt.Sprintf("The last success is unknown: it is older than the last %d leases, or than retention.ended.", maxSearchedForSuccess)}
	}
	if l == nil {
		return nil
	}
	text := fmt.Sprintf("The last success was %s (%s), at %s", l.Holder, l.DescribeWork(), formatTime(l.EndedAt))
	if origin := l.Origin.String(); origin != "" {
		return []string{text + "; its job: " + origin} // no full stop, which would become a part of the link
	}
	return []string{text + "."}
}
