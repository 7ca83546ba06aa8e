package operator

import (
	"context"
	"fmt"
	"slices"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/lease"
)

// maxSearchedForSuccess bounds the search for the last success, which no index serves.
const maxSearchedForSuccess = 20000

// findLastSuccess returns the last lease of the scope that has succeeded with an ordinal or an operation, or nil.
// past has its last ended leases, the highest epoch first.
//
// Only a scope with an ordinal is searched beyond past. It has had a success, at which the search stops. Most other
// scopes have nothing to find, so each search would read their whole history.
func (c *Coordinator) findLastSuccess(ctx context.Context, rec lease.Record, past []lease.Lease) (last *lease.Lease, err error) {
	hasOlderLeases := len(past) == lastGranted
	if i := slices.IndexFunc(past, lease.Lease.IsNamedSuccess); i >= 0 {
		last = new(past[i])
	} else if hasOlderLeases && rec.Ordinal != 0 {
		last, err = c.findNewestLease(ctx, store.LeaseFilter{Scope: rec.Scope, NamedSuccess: true, AmongLast: maxSearchedForSuccess})
	}
	if err == nil && knowsLaterSuccess(rec, last) {
		return c.findLateSuccess(ctx, rec)
	}
	return last, err
}

// knowsLaterSuccess reports whether the scope has recorded an ordinal after the lease last, which may be nil. That
// lease is then not what is live, even if the later one was lost or is at another site.
func knowsLaterSuccess(rec lease.Record, last *lease.Lease) bool {
	if rec.OrdinalEpoch == 0 || rec.Lowering.TakesBack(rec.OrdinalEpoch) {
		return false
	}
	return last == nil || last.Epoch < rec.OrdinalEpoch
}

// findLateSuccess returns the last lease whose ordinal was recorded, if that lease lacks the result. Its node or an
// operator has then reported the success after its end. Otherwise it returns nil.
func (c *Coordinator) findLateSuccess(ctx context.Context, rec lease.Record) (*lease.Lease, error) {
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
		return []string{"The last success is unknown: its lease is too old, was lost with the data, or is at another site."}
	}
	if l == nil {
		return nil
	}
	text := fmt.Sprintf("The last success with an ordinal or an operation was %s (%s), at %s", l.Holder, l.DescribeWork(), formatTime(l.EndedAt))
	if origin := l.Origin.String(); origin != "" {
		return []string{text + "; its job: " + origin} // no full stop, which would become a part of the link
	}
	return []string{text + "."}
}
