package trends

import (
	"time"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/auditaction"
)

// listBlockActions returns the actions of the audit lines that begin or end a block.
func listBlockActions() []string {
	return []string{
		auditaction.ScopeBlockedByLease, auditaction.ResetFailed, auditaction.ScopeQuarantined,
		auditaction.ScopeReopened, auditaction.ScopeCleaned, auditaction.ScopeMoved, auditaction.ReopenUnreconciled,
	}
}

// series is the buckets of one width, from a time on.
type series struct {
	width time.Duration
	from  time.Time // the start of a bucket
}

// tally adds records to the buckets of some series. It does no I/O.
type tally struct {
	series []series
	sums   map[store.TrendKey]store.TrendFigures
}

func newTally(of ...series) *tally {
	return &tally{series: of, sums: map[store.TrendKey]store.TrendFigures{}}
}

func (t *tally) addToBucket(s series, scope string, at time.Time, f store.TrendFigures) {
	key := store.TrendKey{Width: int64(s.width.Seconds()), Start: at.Truncate(s.width).Unix(), Scope: scope}
	t.sums[key] = t.sums[key].Plus(f)
}

// addEvent counts something that happened at one time.
func (t *tally) addEvent(scope string, at time.Time, f store.TrendFigures) {
	for _, s := range t.series {
		if !at.Before(s.from) {
			t.addToBucket(s, scope, at, f)
		}
	}
}

// addInterval gives each bucket its part of an interval.
func (t *tally) addInterval(scope string, from, until time.Time, toFigures func(millis int64) store.TrendFigures) {
	for _, s := range t.series {
		at := clock.PickLater(from, s.from)
		for at.Before(until) {
			end := clock.PickEarlier(at.Truncate(s.width).Add(s.width), until)
			t.addToBucket(s, scope, at, toFigures(end.UnixMilli()-at.UnixMilli()))
			at = end
		}
	}
}

// addLease counts a lease that was held until a time. A keep occupies its scope, but is no job. A delegation is
// left out, because the authority does not know when its node used it.
func (t *tally) addLease(l lease.Lease, until time.Time) {
	standsForMovedBlock := l.EndReason == lease.Moved && l.Node == "" && !l.IsKeep()
	if l.Purpose != lease.Work || l.IsDelegation() || standsForMovedBlock {
		return
	}
	scope := l.Scope.String()
	t.addInterval(scope, l.AcquiredAt, until, func(millis int64) store.TrendFigures { return store.TrendFigures{HeldMillis: millis} })
	if l.IsKeep() {
		return
	}
	grant := store.TrendFigures{Grants: 1}
	if waited := l.Waited(); waited > 0 {
		grant.Waits = 1
		grant.WaitedMillis = waited.Milliseconds()
	}
	result := l.JobResult()
	if result.Status == lease.JobFailed && result.Interruption != lease.JobCancelled {
		grant.FailedJobs = 1
	}
	t.addEvent(scope, l.AcquiredAt, grant)
}

func (t *tally) addBlock(scope string, from, until time.Time) {
	t.addInterval(scope, from, until, func(millis int64) store.TrendFigures { return store.TrendFigures{BlockedMillis: millis} })
}

// addAuditLine counts a line of listBlockActions, and updates since when each scope is blocked. Lines must
// come in the order of their times.
func (t *tally) addAuditLine(line lease.Audit, blockedSince map[string]time.Time) {
	since, isBlocked := blockedSince[line.Scope]
	switch line.Action {
	case auditaction.ScopeBlockedByLease: // the scope was open, whatever the earlier lines say
		blockedSince[line.Scope] = line.At
	case auditaction.ResetFailed, auditaction.ScopeQuarantined:
		if !isBlocked {
			blockedSince[line.Scope] = line.At
		}
		if line.Actor != lease.Authority { // the authority itself quarantines for contradicting records
			t.addEvent(line.Scope, line.At, store.TrendFigures{FailedResets: 1})
		}
	default:
		if isBlocked {
			t.addBlock(line.Scope, since, line.At)
			delete(blockedSince, line.Scope)
		}
	}
}

func (t *tally) listSums() []store.TrendSum {
	sums := make([]store.TrendSum, 0, len(t.sums))
	for key, figures := range t.sums {
		sums = append(sums, store.TrendSum{TrendKey: key, TrendFigures: figures})
	}
	return sums
}
