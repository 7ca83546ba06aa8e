package decide

import (
	"fmt"
	"time"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
)

// ReopenAfterTime opens a scope whose timed block this replica has watched for long enough.
func ReopenAfterTime(s scope.Scope, watched string, waited time.Duration) Action {
	return Action{
		Verb:     VerbSettle,
		Scope:    s,
		evidence: true,
		rule: func(f lease.Facts, p lease.Policy, c lease.Case) (lease.Change, lease.Answer) {
			return lease.ReopenAfterTime(f, p, c, watched, waited)
		},
	}
}

// NeedsEvidence reports whether Run needs the records of store.Batch.Evidence, whatever the commands are. Only
// the unsettled leases say whether a request may wait for a blocked scope, and whether a blocked device is in service.
func (d Decider) NeedsEvidence(loaded store.Loaded) bool {
	for _, rec := range loaded.Scopes {
		isBlockedByLease := rec.State == lease.Blocked && !rec.Forgotten
		if isBlockedByLease && !d.Policies(rec.Scope).ResetsBlockedScope() {
			return true
		}
	}
	return d.Devices.mayNeedOutages(loaded)
}

func (s *txState) findTimedBlock(f lease.Facts, sc scope.Scope) (lease.TimedBlock, bool) {
	return f.FindTimedBlock(s.policyOf(sc), s.scopeRecord(sc), s.remnantsOf(s.scopeID(sc)).unsettled)
}

func (s *txState) findDueReport(f lease.Facts, sc scope.Scope) (node string, by time.Time) {
	return f.FindDueReport(s.scopeRecord(sc), s.remnantsOf(s.scopeID(sc)).unsettled)
}

// findReportDeadline returns until when the reports of nodes are expected that may reopen a scope.
func (s *txState) findReportDeadline(f lease.Facts, sc scope.Scope) (time.Time, bool) {
	if node, by := s.findDueReport(f, sc); node != "" {
		return by, true
	}
	return f.ReopensBy(s.policyOf(sc), s.scopeRecord(sc))
}

// isReopening reports whether a request that is not patient waits for a blocked scope. It waits for the time, and
// for a report that is due. It also waits for the check that has cancelled the time, or it would fail just when
// somebody reopens the scope for it.
func (s *txState) isReopening(f lease.Facts, sc scope.Scope) bool {
	if node, _ := s.findDueReport(f, sc); node != "" {
		return true
	}
	if !s.policyOf(sc).MayHaveTimedBlock(s.scopeRecord(sc)) {
		return false
	}
	_, isTimed := s.findTimedBlock(f, sc)
	return isTimed || s.buildCase(Action{Scope: sc}).IsCheckingTimedBlock()
}

// describeReopening tells a waiting job when its scope reopens, and how to reopen it now.
func (s *txState) describeReopening(f lease.Facts, sc scope.Scope) string {
	rec := s.scopeRecord(sc)
	block, isTimed := s.findTimedBlock(f, sc)
	node, _ := s.findDueReport(f, sc)
	switch {
	case !isTimed && node != "":
		return rec.Reason + ". " + describeDueReport(node)
	case !isTimed:
		return rec.Reason + ". Somebody is checking it"
	}
	if f.Now.Before(block.LateAt()) { // the text changes then
		s.scheduleQueueCheck(sc, block.LateAt())
	}
	return fmt.Sprintf("%s. %s. %s", rec.Reason, block.Describe(f.Now), s.adviseReopen(rec))
}

// adviseReopen names at most one effect, because each waiting request stores the text.
func (s *txState) adviseReopen(rec lease.Record) string {
	left := s.remnantsOf(s.scopeID(rec.Scope))
	list := lease.NewChecklist(rec, left.unsettled, lease.UnresolvedEffects(left.evidence), nil)
	if len(list.ListRequired(nil)) > 1 {
		return lease.AdviseAtBlock(rec.Scope.String())
	}
	return "To reopen it now, check the provider and run `" + list.Command(rec) + "`"
}

// appendReopenTime adds to the refusal of a blocked scope when that reopens.
func (s *txState) appendReopenTime(f lease.Facts, sc scope.Scope, detail string) string {
	prospect := describeProspect(f, s.policyOf(sc), s.buildCase(Action{Scope: sc}))
	if prospect == "" {
		return detail
	}
	return detail + ". " + prospect
}

// describeProspect says what may reopen a blocked scope without an operator. It is empty if nothing does.
func describeProspect(f lease.Facts, p lease.Policy, c lease.Case) string {
	if block, isTimed := f.FindTimedBlock(p, c.Scope, c.Unsettled); isTimed {
		return block.Describe(f.Now)
	}
	if node, _ := f.FindDueReport(c.Scope, c.Unsettled); node != "" {
		return describeDueReport(node)
	}
	return ""
}

func describeDueReport(node string) string {
	return "A report of node " + node + " may reopen it in a moment"
}
