package mutants_test

import (
	"slices"
)

const (
	interruptionRule = "shared/lease/interruption.go"
	timedBlockRule   = "shared/lease/timedblock.go"
	nodeTest         = "./sidecar/node -run="
)

// interruptionGuards are the conditions for a job that did not end by itself (DESIGN 5.9).
func interruptionGuards() []mutant {
	return slices.Concat(cancelGuards(), defaultBlockGuards(), timeAfterDataLossGuards(), erasedInterruptionGuards(), lostRunnerGuards(), unseenWorkGuards(), dueReportGuards())
}

func cancelGuards() []mutant {
	const (
		rule  = interruptionRule
		facts = "sidecar/node/interruptions.go"
		unit  = rules + " -run=TestInterruption_"
		node  = nodeTest + "TestInterruption_"
	)
	return []mutant{
		{"a cancel gets the time", "shared/lease/release.go", "if f.blocksAsInterrupted(p, rec, l) {", "if false {", storyBreaks("cancel-between-calls-gets-the-time", "I6")},
		{"an account of an interrupted job gets the time", "shared/lease/evidence.go", " || f.keepsBlockAfterAccount(p, c.Scope, l)", "", storyBreaks("reboot-between-calls-gets-the-time", "I6")},
		{"the cancel of a library gets the time only with the second key", rule, "return p.ReopenCovers == CoversInterruptions && ", "return ", unit + "LeavesTheScopeFree"},
		{"the cancel of a library blocks nothing without a time", rule, " && p.AllowsTimedBlocks()\n", "\n", unit + "LeavesTheScopeFree"},
		{"a job that ends by itself gets no time", rule, ":= q.Interrupted && ", ":= ", unit + "LeavesTheScopeFree"},
		{"a confined job without a write gets no time", rule, " && !q.SentNoWrite", "", unit + "LeavesTheScopeFree"},
		{"a cancel blocks no scope with a capacity", rule, ":= l.Exclusive || ", ":= true || ", unit + "LeavesTheScopeFree"},
		{"a cancelled check gets no time", rule, "l.Purpose != Work || ", "", unit + "AddsNoBlock"},
		{"a cancel adds no block under per-effect", rule, " || l.Confirm {", " {", unit + "AddsNoBlock"},
		{"a cancel adds nothing to a quarantine", rule, "if r.State == Quarantined {", "if false {", unit + "AddsNoBlock"},
		{"a cancel adds no block to a scope of another site", rule, "!f.mayBeUsedAtOtherSite(p, r, []Lease{l})", "true", unit + "AddsNoBlock"},
		{"a cancel keeps no block after a claim", rule, "l.isBlockUnclaimed(r)", "true", unit + "GetsTheTimeWhen"},
		{"a report ends no block whose time was stopped", rule, " || l.IsOfLostRunner()", "", rules + " -run=TestLostRunner_StaysBlocked"},
		{"a cut connection gets the time", timedBlockRule, "return p.ReopenCovers == CoversInterruptions\n", "return false\n", storyBreaks("cut-connection-gets-the-time", "expect")},
		{"a cut connection needs the second key", timedBlockRule, "return p.ReopenCovers == CoversInterruptions\n", "return true\n", storyBreaks("cut-connection-with-one-key", "expect")},
		{"the node stores an interruption", facts, "n.records.addChanges(c)\n", "", storyBreaks("cancel-outlasts-a-crash-of-the-sidecar", "I6")},
		{"a cover without its hold counts as interrupted", "sidecar/node/restart.go", "if c.Epoch == 0 && !n.isSameBoot() {", "if false {", storyBreaks("reboot-after-a-grant-gets-the-time", "I6")},
		{"a crash is an interruption", facts, " || e.Crashed {", " {", node + "IsReported"},
		{"an end without a release is an interruption", facts, "if h.stage.isHeld() && !h.request", "if false && !h.request", node + "IsReported"},
		{"a hold that is kept for debugging is not interrupted", facts, " && !h.request.hasLeftJob {", " {", node + "SparesAHold"},
		{"the exit code of a signal is an interruption", facts, " || e.isExitOfSignal()", "", node + "IsReported"},
		{"a superseded job is interrupted", facts, " || h.yieldsToNewerJob(e.Result)", "", storyBreaks("superseded-job-gets-the-time", "I6")},
		{"a superseded job may still succeed", facts, " && result.Status != lease.JobSucceeded", "", node + "IsReported"},
		{"a kept hold has no job to supersede", facts, " && !h.request.hasLeftJob\n", "\n", node + "SparesAKeptHold"},
		{"the node keeps a cover during the time", "sidecar/node/accounts.go", " && awaitsTime:", " && awaitsTime && false:", node + "KeepsItsCover"},
		{"the success of a step takes no interruption back", facts, " && !h.shared", "", node + "IsReported"},
		{"the success of a trap takes no cancel back", facts, "h.request.isCancelled = true\n", "", node + "CountsForALease"},
		{"a crash after Docker stays unknown", facts, " && !h.ending.Bypassed", "", nodeTest + "TestProof_SettlesACrash"},
	}
}

// defaultBlockGuards block a scope under reconcile after an interrupted holder that is no controller.
func defaultBlockGuards() []mutant {
	const (
		rule   = interruptionRule
		loss   = "shared/lease/dataloss.go"
		facts  = "sidecar/node/interruptions.go"
		decode = "authority/internal/rpc/nodeapi/command.go"
		unit   = rules + " -run=TestDefaultBlock_"
		node   = nodeTest + "TestInterruption_"
		cancel = "cancel-between-calls-needs-a-check"
		reboot = "reboot-between-calls-needs-a-check"
		erased = "data-loss-erases-a-job-that-needs-a-check"

		controller = "cancel-of-a-controller-frees-the-scope"
	)
	return []mutant{
		{"a cancel blocks by default", rule, "needsTime || l.blocksByDefault(p)", "needsTime", storyBreaks(cancel, "I6")},
		{"a release says that its holder is a job", decode, "q.IsJob = m.GetFromCli()", "", storyBreaks("cancel-between-calls-with-one-key", "I6")},
		{"an account says that its holder is a job", decode, "quiescence.IsJob = a.Account.GetFromCli()", "", storyBreaks(reboot, "I6")},
		{"a result says that its holder is a job", "sidecar/node/results.go", "r.IsJob = c.IsJob", "", storyBreaks(erased, "I6")},
		{"a restart keeps that a job is of the CLI", "sidecar/node/restart.go", "r.FromCLI = c.FromCLI", "", node + "KeepsItsKind"},
		{"a restart keeps that a holder is a controller", "sidecar/node/restart.go", "r.IsController = c.IsController", "", node + "KeepsItsKind"},
		{"a controller blocks nothing by default", rule, "if q.IsJob && ", "if ", storyBreaks(controller, "expect")},
		{"a replaced job blocks nothing by default", rule, " && !wasReplaced", " && (true || !wasReplaced)", unit + "LeavesTheScopeFree"},
		{"connections exempts a scope", rule, "p.ReopenCovers == CoversConnections || ", "", storyBreaks("cancel-between-calls-under-connections", "expect")},
		{"a cancel blocks no unlisted device", "authority/internal/fleet/inventory/unlisted.go", "p.ReopenCovers = lease.CoversConnections ", "",
			storyBreaks("cancel-frees-an-unlisted-device", "expect")},
		{"the requirement none exempts a scope", rule, " || p.Requirement == None", "", unit + "LeavesTheScopeFree"},
		{"only reconcile blocks by default", rule, "return p.OnUncleanEnd == ReconcileAfter && ", "return ", unit + "LeavesTheScopeFree"},
		{"an account follows the present policy", rule, "(markInterruptedJob) && p.BlocksInterruptedJobs()", "(markInterruptedJob)", unit + "AfterAnAccount"},
		{"an account ends no block that needs a check", rule, "if hasNoTime && ", "if hasNoTime && false && ", storyBreaks(reboot, "I6")},
		{"an account ends no block whose time is removed", rule, ":= !p.AllowsTimedBlocks() || ", ":= ", unit + "AfterAnAccount"},
		{"an account ends no block from before the time", rule, " || !l.hasMark(markBlockEpoch)", "", unit + "AfterAnAccount"},
		{"a claim adds no check to a timed policy", rule, "if hasNoTime && ", "if (hasNoTime || true) && ", unit + "NeedsNoFurtherPerson"},
		{"a data loss begins no time that the policy lacks", loss, "if p.AllowsTimedBlocks() && ", "if ", unit + "OutlastsADataLoss"},
		{"a data loss begins no time under per-effect", loss, "() && !l.Confirm {", "() {", unit + "GetsNoTimeAfter"},
		{"a data loss keeps a scope of another site closed", loss, " || f.mayBeUsedAtOtherSite(p, r, []Lease{l})", "", unit + "AwaitsItsSite"},
		{"a program is a job", facts, "return r.isProgramJob()", "return false", storyBreaks("killed-program-needs-a-check", "I6")},
		{"a controller is no job", facts, " && !r.IsController", "", storyBreaks(controller, "expect")},
		{"a cover says before the grant that a program is a job", "sidecar/node/claims.go", "cover.IsJob = r.isProgramJob()", "cover.IsJob = false",
			storyBreaks("reboot-after-a-grant-needs-a-check", "I6")},
		{"a run has not started before its grant", facts, "return !r.FromCLI && ", "return ", storyBreaks("power-cut-before-the-grant-arrives", "expect")},
		{"a run that has not started blocks nothing", facts, "return hasNamedCommand || ", "return true || hasNamedCommand || ", node + "SaysWhether"},
		{"a run has started when it names its command", facts, `r.Binding.Work != "" || `, "", node + "SaysWhether"},
		{"a run has started after its command too", facts, " || r.wasRun", "", node + "SaysWhether"},
		{"an acquire has started when it is detached", facts, " || r.isDetached()", "", node + "SaysWhether"},
		{"one hold of a job is enough", facts, "c.IsJob || isJob", "isJob", node + "OfARunCounts"},
		{"an erased job in shared mode blocks nothing", facts, "h.term.Grant.Shared || ", "", storyBreaks("data-loss-erases-a-shared-job", "expect")},
		{"an erased job that was replaced blocks nothing", facts, ` || h.term.SupersededBy != ""`, "", node + "OfAReplacedJob"},
	}
}

// timeAfterDataLossGuards give the time to a job that a data loss has ended, or that has outlasted one.
func timeAfterDataLossGuards() []mutant {
	const (
		rule  = interruptionRule
		loss  = "shared/lease/dataloss.go"
		sweep = "authority/internal/replica/sweeper/reports.go"
		unit  = rules + " -run=TestTimeAfterDataLoss_"
		ended = "data-loss-ends-a-job-that-gets-the-time"
		later = "data-loss-and-a-later-cancel-get-the-time"
	)
	return []mutant{
		{"a job that a data loss has ended gets the time", rule, "return r.Forgotten || !", "return !r.Forgotten && !", storyBreaks("data-loss-ends-a-hold-that-gets-the-time", "I6")},
		{"a job that has outlasted a data loss gets the time", rule, "return r.Forgotten || !", "return r.Forgotten || !f.isAffectedByDataLoss(r, l) && !", storyBreaks(later, "I6")},
		{"a site that has lost data keeps an interruption", rule, "return r.Forgotten || !", "return !", unit + "Outlasts"},
		{"an account after a receipt keeps an interruption", rule, " || r.Forgotten\n", "\n", unit + "Outlasts"},
		{"the reports do not replace the time", loss, "if len(c.Unsettled) > 0 {", "if false {", storyBreaks(ended, "I6")},
		{"the reports begin the time", sweep, "if l.IsOnlyInterrupted() {\n\t\t\tisInterrupted", "if false {\n\t\t\tisInterrupted", storyBreaks(ended, "expect")},
		{"no time begins before the reports", timedBlockRule, "if r.Forgotten {", "if false {", unit + "BeginsWhen"},
		{"the time after a data loss counts from the present epoch", loss, "l.recordBlockEpoch(p, rec)\n", "", unit + "Outlasts"},
		{"the time ends an interruption from before a data loss", timedBlockRule, " && !l.IsOnlyInterrupted() }", " }", storyBreaks(later, "expect")},
		{"an outcome that the store has lost needs no check", loss, "needsNoCheck[l.ID] = true // its node", "// its node", unit + "Outlasts"},
		{"an unknown outcome needs a check after a data loss", rule, " && l.Unknown == 0", "", unit + "LeavesTheRest"},
		{"a lease without an account needs a check after a data loss", rule, ":= l.Accounted && ", ":= ", unit + "LeavesTheRest"},
		{"the time after a data loss needs the second key", loss, " && f.blocksAsInterrupted(p, r, l)", "", unit + "LeavesTheRest"},
		{"a data loss does not undo the stop of a time", loss, "if wasTimeStopped || ", "if wasTimeStopped && false || ", unit + "BeginsAgain"},
		{"a second data loss begins the time again", loss, " && !l.isBlockUnclaimed(r)", "", storyBreaks("data-loss-twice-begins-the-time-again", "expect")},
		{"no time is announced for an unknown outcome after a data loss", timedBlockRule, "if q.Unknown > 0 && f.isAffected", "if false && f.isAffected", unit + "IsNotAnnounced"},
		{"no time is announced for a lost runner after a data loss", rule, "if f.isAffectedByDataLoss(r, l) {", "if false {", unit + "IsNotAnnounced"},
	}
}

// erasedInterruptionGuards give the time to a job whose lease a data loss has erased.
func erasedInterruptionGuards() []mutant {
	const (
		loss    = "shared/lease/dataloss.go"
		results = "sidecar/node/results.go"
		unit    = rules + " -run=TestErasedInterruption_"
		node    = nodeTest + "TestInterruption_"
		erased  = "data-loss-erases-a-job-that-gets-the-time"
	)
	return []mutant{
		{"an erased job gets the time", "authority/internal/rpc/nodeapi/command.go", "if a.Interrupted {", "if false {", storyBreaks(erased, "I6")},
		{"a restored lease counts as exclusive", interruptionRule, "(l.isRestored() && ", "(false && ", storyBreaks(erased, "I6")},
		{"a restored lease blocks no scope with a capacity", interruptionRule, " && p.Requirement == Exclusive)", ")", unit + "ChangesNothing"},
		{"an erased job gets the time only under the policy", loss, " || !f.blocksAsInterrupted(p, c.Scope, l)", "", unit + "ChangesNothing"},
		{"an erased job gets no time after its successor", loss, " || hasSuccessor || ", " || hasSuccessor && false || ", unit + "ChangesNothing"},
		{"a receipt shows no successor on a scope with a capacity", loss, "p.RunsOneJobAtATime() && ", "",
			storyBreaks("data-loss-erases-an-interrupted-job-beside-a-later-one", "I6")},
		{"a stored lease is no successor on a scope with a capacity", "authority/internal/coordinator/nodes/lease.go", " && p.RunsOneJobAtATime()", "",
			storyBreaks("data-loss-erases-an-interrupted-job-beside-a-reclaim", "I6")},
		{"a claim is no successor of an erased job", loss, " && f.predatesDataLoss(c.Scope)", "", unit + "GetsTheTime"},
		{"only a lease from before the data loss is erased", loss, " || !mayBeErased || ", " || !mayBeErased && false || ", unit + "ChangesNothing"},
		{"a lease after an erased handover is erased too", loss, " || f.isOfFormerDomainGeneration(l)", "",
			storyBreaks("restore-erases-a-handover-and-an-interrupted-lease", "I6")},
		{"an interruption replaces no stored effect", loss, "if isKnown || ", "if isKnown && false || ", unit + "HidesNoEffect"},
		{"an interruption hides no later effect", loss, " && lacksEffects:", " && lacksEffects && false:", unit + "HidesNoEffect"},
		{"a report adds its effects to an interruption", "authority/internal/replica/sweeper/reports.go", " && !l.IsOnlyInterrupted() }", " }",
			storyBreaks("data-loss-erases-a-job-with-a-write", "I6")},
		{"a settled lease is not erased", "authority/internal/coordinator/nodes/lease.go", "if !isErased {", "if !isErased && false {",
			story("data-loss-after-the-time-adds-none")},
		{"an interruption before a data loss is a result", results, "n.storeInterruption(id)\n", "_ = id\n", node + "IsAResult"},
		{"an interruption after a data loss is a result", "sidecar/node/releases.go", "n.results.storeInterruption(h.lease)\n", "", node + "IsAResult"},
		{"an interruption without a data loss is no result", results, " && isOfOtherGeneration", " && (isOfOtherGeneration || true)", node + "IsAResult"},
		{"the generation of a domain hides no data loss", results, " || c.SetGeneration != n.generation", "",
			storyBreaks("data-loss-reaches-the-generation-of-a-domain", "I6")},
		{"a job that ends by itself is no interruption", results, "if !c.Interrupted || ", "if ", node + "IsAResult"},
		{"a job that goes on delays no report", results, "if n.accounts.mayActUnder(id) {", "if false {", node + "IsAResult"},
		{"a close waits for an interruption", "sidecar/node/session.go", "if n.results.isReportingInterruption() {", "if false {", node + "IsRecordedBefore"},
	}
}

func lostRunnerGuards() []mutant {
	const (
		rule  = interruptionRule
		sweep = "authority/internal/replica/sweeper/timedblocks.go"
		unit  = rules + " -run=TestLostRunner_"
	)
	return []mutant{
		{"a lost confined run gets the time", rule, "if r.Confined {", "if false {", storyBreaks("lost-runner-gets-the-time", "expect")},
		{"a lost fenced run gets the time", rule, "if r.Options.Fenced {", "if false {", storyBreaks("lost-runner-of-a-fenced-job-gets-the-time", "expect")},
		{"only a fenced run is marked so", rule, "if r.Options.Fenced {", "if true {", storyBreaks("lost-runner-without-a-fence-needs-a-check", "I6")},
		{"a fenced job is not confined", "sidecar/node/proofs.go", "if !r.Confined || ", "if !r.Confined && !r.Options.Fenced || ", storyBreaks("cancel-of-a-fenced-job-before-any-call-blocks", "I6")},
		{"a crash of a fenced job blocks", "sidecar/node/interruptions.go", "return h.request.Confined &&", "return (h.request.Confined || h.request.Options.Fenced) &&", nodeTest + "TestCrash_"},
		{"a caller's option is no fence", "sidecar/internal/localapi/request.go", "out.Options.Fenced = r.GetFenced()", "out.Options.Fenced = out.Options.Fenced || r.GetFenced()", "./sidecar/internal/localapi -run=TestParseHoldRequest_ReadsTheFence"},
		{"a run of another sidecar is no fence", "sidecar/internal/localapi/request.go", "r.GetFencedBy()); isKnown {", "r.GetFencedBy()); isKnown || run != (ownership.Key{}) {", "./sidecar/internal/localapi -run=TestParseHoldRequest_ReadsTheFence"},
		{"a fenced request can use a delegation", "sidecar/node/uses.go", "plain.Options.Fenced = r.Options.Fenced", "", nodeTest + "TestDelegation_GrantsAFenced"},
		{"a lock alone reports no missing fence", "sidecar/node/jobs.go", " || r.LockOnly", "", nodeTest + "TestJob_ReportsAMissingFence"},
		{"a lost sidecar of one job gets the time", rule, "if r.OneJob {", "if false {", storyBreaks("lost-runner-of-one-job-gets-the-time", "expect")},
		{"a lost job with a tied lease gets the time", rule, "if r.Options.EndsWithJob {", "if false {", storyBreaks("lost-runner-of-a-tied-lease-gets-the-time", "expect")},
		{"only a tied lease is marked so", rule, "if r.Options.EndsWithJob {", "if true {", storyBreaks("lost-runner-without-a-fence-needs-a-check", "I6")},
		{"any other lost runner needs a check", rule, "return needsNoReport && ", "return (needsNoReport || true) && ", storyBreaks("lost-runner-without-a-fence-needs-a-check", "I6")},
		{"a node that renews is not lost", rule, "if !isLost || ", "if !isLost && false || ", unit + "IsNoNodeThatStillRenews"},
		{"a node that releases is not lost", "shared/lease/settle.go", " && !how.receipt.Partial", "", unit + "IsNoNodeThatReleases"},
		{"a lost runner needs the second key", rule, "hasSurvivors() && f.mayTimeEndBlock(p, r, l)", "hasSurvivors()", unit + "GetsNoTimeOnce"},
		{"a lost runner with a survivor gets no time", rule, " && !l.hasSurvivors()", "", unit + "GetsNoTimeWithASurvivor"},
		{"a survivor cancels the time", "shared/lease/evidence.go", "f.cancelTime(&l, l.describeSurvivors())", "[]Audit{}", unit + "GetsNoTimeWithASurvivor"},
		{"the time follows the grace", timedBlockRule, "+l.graceLeftAtEnd()", "", storyBreaks("lost-runner-keeps-its-grace", "expect")},
		{"a known write of a lost runner needs a check", rule, "if at < 0 {", "if true {", storyBreaks("lost-runner-with-a-write-needs-a-check", "expect")},
		{"the evidence of a lost runner is read at once", sweep, " || needsReview {", " || needsReview && false {", storyBreaks("lost-runner-with-a-write-needs-a-check", "expect")},
		{"only a raw connection is cut with its runner", rule, "e.IsOpenConnection()", "e.Open()", unit + "GetsTheTimeOnly"},
		{"a report during the time decides", timedBlockRule, "without(markReopensAt, markLostRunner)", "without(markReopensAt)", storyBreaks("lost-runner-reports-a-write-in-time", "expect")},
		{"a report begins the time again", timedBlockRule, "fmt.Sprint(l.ID, l.Accounted)", "l.ID", storyBreaks("lost-runner-reports-and-the-time-begins-again", "I6")},
		{"a late report is audited", "authority/internal/coordinator/nodes/latereports.go", " && !l.Unsettled", " && false",
			"./authority/internal/replica/sweeper -run=TestReport_OfALostRunner"},
	}
}

func unseenWorkGuards() []mutant {
	const (
		restart = "sidecar/node/restart.go"
		unit    = nodeTest + "TestWork_CountsAsKilled"
	)
	return []mutant{
		{"work that nobody has seen end gets no time", "sidecar/node/quiescence.go", "e.UnknownCause = effect.CauseEndNotSeen\n", "", storyBreaks("unseen-work-gets-no-time", "I6")},
		{"a reboot proves the end of work", restart, " || n.hasRebooted()", "", unit},
		{"the end of a session proves no reboot", restart, `n.stored.Session.BootID != "" && `, "", unit},
		{"a restart keeps a seen end", restart, "c.WorkEnded || ", "", unit},
		{"a caller that runs has not died", restart, "c.Binding.PID != 0 && !runs", "c.Binding.PID != 0", unit},
	}
}

func dueReportGuards() []mutant {
	const (
		rule = "shared/lease/duereport.go"
		unit = rules + " -run=TestFindDueReport_"
	)
	return []mutant{
		{"a waiter outlasts the return of a node", rule, "s.End == SessionReplaced || ", "", storyBreaks("waiter-outlasts-a-reboot", "expect")},
		{"a waiter outlasts a reboot without a grace", rule, " && r.Queued > 0:", " && false:", storyBreaks("waiter-outlasts-a-quick-reboot", "expect")},
		{"a node that renews is expected to report", rule, " || f.Alive(s)", "", unit},
		{"the wait for a report ends", "authority/internal/engine/decide/timedblock.go", "return by, true", "return by, false", storyBreaks("waiter-fails-without-a-report", "expect")},
		{"nobody waits for a report that cannot help", rule, "case !isDue && !l.IsReopenScheduled():", "case false:", unit},
	}
}
