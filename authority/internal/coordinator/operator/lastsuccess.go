package operator

import (
	"context"
	"fmt"

	"github.com/forgeyard/concurrency/authority/internal/auth/access"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
)

// LastWork says what is live in a scope.
type LastWork struct {
	// LastSuccess is the last lease that has succeeded with an ordinal or an operation. It is nil if that is unknown.
	LastSuccess *lease.Lease
	// RanSince is the last ordinary job that was granted after LastSuccess and has ended, or nil.
	RanSince *lease.Lease
}

// loadLastWork reads the scopes of these records in one query, as v shows them. A scope without a known success has the zero value.
func (c *Coordinator) loadLastWork(ctx context.Context, v View, records ...lease.Record) (map[scope.Scope]LastWork, error) {
	scopes := make([]scope.Scope, len(records))
	for i, rec := range records {
		scopes[i] = rec.Scope
	}
	jobs, err := c.cfg.Store.LastJobs(ctx, scopes)
	if err != nil {
		return nil, fmt.Errorf("find the last success: %w", err)
	}
	work := make(map[scope.Scope]LastWork, len(records))
	for _, rec := range records {
		for i, l := range jobs[rec.Scope] {
			jobs[rec.Scope][i] = v.Lease(l)
		}
		work[rec.Scope] = selectLastWork(rec, jobs[rec.Scope])
	}
	return work, nil
}

// ReadLastWork returns what is live in a scope that the user reads.
func (c *Coordinator) ReadLastWork(ctx context.Context, p access.Operator, rec lease.Record) (LastWork, error) {
	work, err := c.loadLastWork(ctx, ViewOf(p), rec)
	return work[rec.Scope], err
}

// ReadLastWorkForNode is ReadLastWork for a scope of the node's tenants.
func (c *Coordinator) ReadLastWorkForNode(ctx context.Context, node string, tenants []string, rec lease.Record) (LastWork, error) {
	return c.ReadLastWork(ctx, nodeAsReader(node, tenants), rec)
}

// selectLastWork takes the result of store.Summaries.LastJobs.
func selectLastWork(rec lease.Record, jobs []lease.Lease) LastWork {
	success := findLease(jobs, lease.Lease.IsNamedSuccess)
	if knowsLaterSuccess(rec, success) {
		success = findLease(jobs, func(l lease.Lease) bool { return isLateSuccess(rec, l) })
	}
	if success == nil {
		return LastWork{}
	}
	ranSince := findLease(jobs, func(l lease.Lease) bool { return l.Epoch > success.Epoch && store.IsEndedJob(l) })
	return LastWork{LastSuccess: success, RanSince: ranSince}
}

// findLease returns the first lease that has ended and matches, or nil.
func findLease(leases []lease.Lease, matches func(lease.Lease) bool) *lease.Lease {
	for _, l := range leases {
		if l.State == lease.Ended && matches(l) {
			return &l
		}
	}
	return nil
}

// knowsLaterSuccess reports whether the scope has recorded an ordinal after the lease last, which may be nil. That
// lease is then not what is live, even if the later one was lost or is at another site.
func knowsLaterSuccess(rec lease.Record, last *lease.Lease) bool {
	if rec.OrdinalEpoch == 0 || rec.Lowering.TakesBack(rec.OrdinalEpoch) {
		return false
	}
	return last == nil || last.Epoch < rec.OrdinalEpoch
}

// isLateSuccess reports whether l is the last lease whose ordinal was recorded, and lacks the result. Its node or an
// operator has then reported the success after its end.
func isLateSuccess(rec lease.Record, l lease.Lease) bool {
	isRecorded := l.Ordinal != 0 && l.Ordinal <= rec.Ordinal // after a data loss the epoch can be a guess
	return l.Epoch == rec.OrdinalEpoch && isRecorded && !l.IsNamedSuccess()
}

// adviseLastSuccess says what is live, and who has put it there. After a rollback that is not the highest ordinal.
func adviseLastSuccess(x Explanation) []string {
	if x.LastSuccess == nil && x.Record.Ordinal != 0 {
		return []string{"The last success is unknown: its lease is too old, was lost with the data, or is at another site."}
	}
	return lease.DescribeLastWork(x.LastSuccess, x.RanSince)
}
