package mutants_test

import (
	"slices"
)

// acknowledgedGuards keep what a job or an operator was told.
func acknowledgedGuards() []mutant {
	return []mutant{
		{"FC-38: a rejected release keeps its success", "sidecar/node/releases.go", "n.results.storeSuccess(h)", "", story("rejected-release-and-ordinal")},
		{"FC-38: the result of a lease goes before its account", "sidecar/node/accounts.go", "if n.results.unrecorded[id] {", "if false {", story("late-release-and-ordinal")},
		{"FC-38: a result outlives its process", "sidecar/node/restart.go", "n.results.restoreResults(n.stored.Results)", "", story("restore-and-ordinal")},
		{"FC-38: a result goes before the report after a data loss", "sidecar/node/status.go", " && s.Unrecorded == 0", "", story("restore-and-ordinal")},
		{"FC-38: a late result counts where nothing is owed", "shared/lease/result.go", "if r.Ordinal > rec.Ordinal", "if isOpenOrUnsettled && r.Ordinal > rec.Ordinal", story("late-release-of-a-free-scope")},
		{"FC-38: a node repeats its ordinals after a restore", "sidecar/node/results.go", "if r.RecordedIn != g {", "if r.RecordedIn == 0 {", story("restore-and-ordinal")},
		{"FC-82: a failed hook counts when it is reported late", "sidecar/node/resethooks.go", "n.results.storeReset(h)", "", story("late-report-of-a-failed-hook")},
		{"I6: a node that stops with an unknown effect has not reported", "sidecar/node/session.go", "if e.JournalSettled && n.accounts", "if n.accounts", story("restore-and-stop-with-unknown-effect")},
		{"a node that stops with nothing left has reported", "authority/internal/coordinator/evidence.go", " || w.hasClosedWithNothingLeft(r)", "", story("restore-and-stop-with-nothing-left")},
		{"a job waits for the reports after a data loss", "shared/rules/waitqueue/reopens.go", "[why].ReopensItself", "[why].ReopensItself && why != lease.HistoryCut", story("restore-and-stop-with-nothing-left")},
		{"a job does not wait for reports that are overdue", "shared/lease/dataloss.go", " && f.isDeadlinePending(by, longest)", "", story("restore-and-stop-with-unknown-effect")},
		{"I6: a check passes no node that has not reported", "shared/lease/reconcile.go", "return !l.Accounted", "return !l.Accounted && !l.Confirm", rules},
		{"reopen: operators grants no node a lease to reconcile", "shared/lease/acquire.go", "if r.Purpose == Reconcile && p.OnlyOperatorsReopen {", "if false {", rules},
		{"reopen: operators lets no node resolve", "shared/lease/reconcile.go", `if p.OnlyOperatorsReopen && r.Actor == "" {`, "if false {", rules},
		{"I6: a node does not reopen a quarantine", "shared/lease/reconcile.go", `if c.Scope.State == Quarantined && r.Actor == "" {`, "if false {", rules},
		{"FC-82: a late failure spares the next holder", "shared/lease/result.go", "(isOpenOrUnsettled || r.Epoch >= rec.Epoch)", "true", rules},
		{"FC-38: an interrupted hook keeps the success of its job", "sidecar/node/resethooks.go", "Succeeded: h.ending.Succeeded, ", "", story("interrupted-hook-and-ordinal")},
		{"FC-38: a success under a shared lease waits for the disk", "sidecar/node/hold.go", "h.request.Ordinal != 0 &&", "false &&", story("unstored-success-of-a-shared-lease")},
		{"FC-38: a success before a hook waits for the disk", "sidecar/node/hold.go", "h.request.Ordinal != 0 &&", "h.request.Ordinal != 0 && !h.term.Cleaning &&", story("unstored-success-and-hook")},
		{"FC-38: a success that is not stored is an error", "sidecar/keeper/release.go", "case n.CarriesSuccess &&", "case false &&", "./sidecar/keeper -run=TestFC38_"},
		{"FC-38: a retried release stores its success", "sidecar/keeper/release.go", "Changes: k.ended.listSuccesses(ended), ", "", "./sidecar/keeper -run=TestFC38_"},
		{"FC-38: a success that the authority has waits for the disk", "sidecar/node/releases.go", "h.recordKeepResult(r)", "h.recordKeepResult(r); h.ending.Succeeded = a.Code != lease.Done", story("unstored-success-and-restore")},
		{"FC-38: a late release confirms no success", "sidecar/node/releases.go", "h.recordKeepResult(r)", "h.recordKeepResult(r); h.ending.Succeeded = a.Code != lease.AlreadyEnded", "./sidecar/keeper -run=TestFC38_"},
		{"FC-38: a success survives a power cut", "sidecar/node/callers.go", "\n\tn.work.Write.Sync = true", "\n", story("success-hook-and-power-cut")},
		{"FC-38: a retried release stores its success again", "sidecar/node/callers.go", `if h.lease != "" {`, "if false {", "./sidecar/keeper -run=TestFC38_"},
		{"S3: a site that may have lost a scope makes no keep", "shared/lease/keep.go", "case !f.Serves(l.Scope):", "case false:", story("sites-paused-owner-makes-no-keep")},
		{"S16: a freeze at a replica that was down warns of other sites", "shared/lease/domain.go", "if f.Out {", "if false {", story("sites-freeze-at-a-site-that-was-down")},
		{"FC-107: a quota hides no deadlock", "authority/internal/engine/decide/submit.go", "if a.Limited() && r.Wait > 0 {", "if false {", story("nested-request-behind-a-quota-of-two-members")},
		{"S10: an unfetched handover does not undo a takeover", "shared/rules/domain/learn.go", " || r.Last.Generation == d.Last.Generation", "", story("sites-takeover-of-an-unfetched-domain")},
	}
}

// featureGuards are the guards where two features meet.
func featureGuards() []mutant {
	return slices.Concat(departureRules(), arrivalRules(), deadlockGuards(), acknowledgedGuards(), recoveryRules(), restrictionRules(), reclaimRules(),
		clockStepRules(), deviceRules(), unseenScopeRules(), restoreRules(), loweringRules(), startedOrdinalRules(), replayedRowRules(), delegationRules())
}
