package operator

import (
	"context"
	"fmt"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
)

// lastWork says what is live in a scope.
type lastWork struct {
	// Success is the last lease that has succeeded with an ordinal or an operation. It is nil if that is unknown.
	Success *lease.Lease
	// RanSince is the last ordinary job that was granted after Success and has ended, or nil.
	RanSince *lease.Lease
}

// loadLastWork reads the scopes of these records in one query. A scope without a known success has the zero value.
func (c *Coordinator) loadLastWork(ctx context.Context, records []lease.Record) (map[scope.Scope]lastWork, error) {
	scopes := make([]scope.Scope, len(records))
	for i, rec := range records {
		scopes[i] = rec.Scope
	}
	jobs, err := c.cfg.Store.LastJobs(ctx, scopes)
	if err != nil {
		return nil, fmt.Errorf("find the last success: %w", err)
	}
	work := make(map[scope.Scope]lastWork, len(records))
	for _, rec := range records {
		work[rec.Scope] = selectLastWork(rec, jobs[rec.Scope])
	}
	return work, nil
}

func (c *Coordinator) findLastSuccess(ctx context.Context, rec lease.Record, _ []lease.Lease) (*lease.Lease, error) {
	work, err := c.loadLastWork(ctx, []lease.Record{rec})
	return work[rec.Scope].Success, err
}

// selectLastWork takes the result of store.Summaries.LastJobs.
func selectLastWork(rec lease.Record, jobs []lease.Lease) lastWork {
	success := findLease(jobs, lease.Lease.IsNamedSuccess)
	if knowsLaterSuccess(rec, success) {
		success = findLease(jobs, func(l lease.Lease) bool { return isLateSuccess(rec, l) })
	}
	if success == nil {
		return lastWork{}
	}
	ranSince := findLease(jobs, func(l lease.Lease) bool { return l.Epoch > success.Epoch && store.IsEndedJob(l) })
	return lastWork{Success: success, RanSince: ranSince}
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
	l := x.LastSuccess
	if l == nil && x.Record.Ordinal != 0 {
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
