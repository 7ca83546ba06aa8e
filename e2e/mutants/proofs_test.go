package mutants_test

import (
	"slices"
)

// proofGuards decide whether a confined job cannot have written (DESIGN 5.9).
func proofGuards() []mutant {
	return slices.Concat(proofRules(), writtenLeaseGuards(), proofGuardsOfRuns())
}

func proofRules() []mutant {
	const (
		rule = "sidecar/node/proofs.go"
		unit = nodeTest + "TestProof_"
	)
	return []mutant{
		{"a write ends the proof", rule, "return !n.cfg.MayHaveWritten(id)", "return true", storyBreaks("write-outlasts-a-restart", "I6")},
		{"a proof needs the journal of its cover", rule, " || c.Journal != n.cfg.Journal", "", unit + "NeedsTheJournal"},
		{"a proof outlasts a restart", rule, "if stored.HasStartMarker {", "if false {", storyBreaks("idle-job-outlasts-a-restart", "idle")},
		{"an older sidecar ends each proof", rule, "n.storeBypass(c.Lease, BypassUnknown)", "_ = c", storyBreaks("bypass-beside-an-older-sidecar", "I6")},
		{"only a confined job has sent no write", rule, "if !r.Confined || ", "if ", nodeTest + "TestInterruption_HasNoWrite"},
		{"a bypass ends the proof", rule, "{ n.proofs.markJobBypassed(h.request) }", "{}", storyBreaks("bypass-outlasts-a-power-cut", "I6")},
		{"a bypass is synced", rule, "n.work.Write.Sync = true", "", storyBreaks("bypass-outlasts-a-power-cut", "I6")},
		{"a bypass is written again after a failure", rule, "if c.Bypass == BypassUnknown {", "if c.Bypass == BypassUnknown || c.Bypass == b {",
			storyBreaks("bypass-waits-for-a-full-disk", "I6")},
		{"a bypass counts for the whole job", rule, "range r.listJob() {", "range r.listJob()[:1] {", unit + "OfANestedLease"},
		{"a bypass counts for later leases of the job", rule, " || n.findBypass(h) == BypassPossible", "", unit + "OfALaterLease"},
		{"a device ends the proof", rule, "return hasDevice || ", "return hasDevice && false || ", storyBreaks("device-counts-as-a-write", "I6")},
		{"a proof needs a caller that reports in advance", rule, "case r.ReportsBypass || ", "case true || ",
			storyBreaks("bypass-of-an-older-command-is-not-ruled-out", "I6")},
		{"a run reports for the jobs inside it", rule, " || r.hasHoldInJob(isWatched):", " || r.hasHoldInJob(isWatched) && false:",
			storyBreaks("idle-nested-job-loses-its-power", "expect")},
		{"a detached hold has no proof before its release", rule, "case r.isDetached(): ", "case false: ", unit + "OfADetachedHold"},
		{"a hold that is detached later loses its proof", rule, "n.storeBypass(h.lease, BypassUnreported)", "_ = h", unit + "EndsWith"},
		{"a job that has used Docker is not fenced", rule, "if e.Bypassed {", "if false {", storyBreaks("bypass-of-an-older-command-comes-with-the-release", "I6")},
		{"a release rules a bypass out", rule, "if isFirstRelease && ", "if false && isFirstRelease && ",
			storyBreaks("idle-job-of-an-older-command-outlasts-a-restart", "expect")},
		{"a success rules no bypass out", rule, " || e.Result.Status == lease.JobSucceeded", "", unit + "TakesOnly"},
		{"a program inside a run rules no bypass out", rule, "return h.request.Binding.Supervised || ", "return true || ", unit + "TakesOnly"},
		{"a release rules no bypass out while its lease goes on", rule, " || n.sharing.findRemainingSharer(h) != nil", "", unit + "EndsWith"},
		{"a job without a write is accounted so", "sidecar/node/accounts.go", " && !q.SentNoWrite", "", storyBreaks("idle-job-ends-while-its-sidecar-is-away", "idle")},
		{"a job without a write leaves no result", "sidecar/node/results.go", "if n.proofs.hasSentNoWrite(id) {", "if false {", unit + "LeavesNoResult"},
		{"a killed command without a write leaves nothing", "sidecar/node/quiescence.go", "if isEndedCommand && ", "if false && isEndedCommand && ",
			storyBreaks("idle-job-loses-its-power", "idle")},
		{"a killed command needs the proof for its whole job", "sidecar/node/proofs.go", "hasRebooted && n.hasJobSentNoWrite(h)", "hasRebooted && n.hasSentNoWrite(h.lease)",
			unit + "OfAKilledStep"},
		{"a killed run needs a reboot", "sidecar/node/proofs.go", "return hasRebooted && ", "return (hasRebooted || true) && ", unit + "SparesOnly"},
		{"killed work of a program stays unknown", "sidecar/node/quiescence.go", ":= h.request.Binding.Supervised && e.IsKilledCommand()", ":= true", unit + "SparesOnly"},
	}
}

func writtenLeaseGuards() []mutant {
	const (
		written = "sidecar/journal/written.go"
		unit    = "./sidecar/journal -run=TestMayHaveWritten_"
		watched = "sidecar/keeper/watchedleases.go"
		keeper  = "./sidecar/keeper -run=TestWatchedLeases_"
	)
	return []mutant{
		{"an open effect may have written", written, " || open > 0", " || open < 0", unit + "OutlastsAKill"},
		{"an unwatched lease may have written", written, " || !isWatched || ", " || !isWatched && false || ", unit + "IsTrueForALease"},
		{"a written lease outlasts its effects", written, "		w.hasWritten[lease] = true\n		w.changed[lease] = true\n", "		w.hasWritten[lease] = true\n", unit + "OutlastsTheEffect"},
		{"a write after reads counts", "sidecar/journal/journal.go", "e.SentNoWrite = false\n", "", unit + "OutlastsAKill"},
		{"a commit of an older sidecar may hide a write", written, "if !w.isStoreComplete {", "if false {", unit + "IsTrueAfterACommit"},
		{"a commit before the watch list repairs nothing", written, "w.isStoreComplete || w.isWatchListKnown}", "true}", unit + "IsTrueAfterACommit"},
		{"a lease is watched until its deletion is durable", watched, "if isStored && w.Sync {", "if true {", keeper},
		{"a lease that is granted after all stays watched", watched, "delete(l.deleted, c.Lease)\n", "", keeper},
	}
}

func proofGuardsOfRuns() []mutant {
	const command = "./sidecar/cmd/forgeyard -run="
	return []mutant{
		{"a run reports Docker in advance", "sidecar/internal/confine/bypass.go", "err := n.sidecar.storeBypass(ctx);", "err := ctx.Err();", command + "TestProof_DecidesAbout"},
		{"no connection passes before its bypass is stored", "sidecar/internal/confine/socketcall.go", "err = c.openGap(c.relay.ctx)", "_ = c.openGap(c.relay.ctx)",
			"./sidecar/internal/confine -run=TestSocketCall_PassesUnfenced"},
		{"no command starts before a missing cover is stored", "sidecar/internal/confine/bypass.go", "if !n.hasGap.Load() {", "if true {",
			"./sidecar/internal/confine -run=TestStoreGapOfSetup_"},
		{"a SIGPIPE without a reader is a kill", "sidecar/internal/cli/run/commandend.go", "return !e.isOutputRead", "return false", command + "TestSIGPIPE_"},
		{"a SIGPIPE that is a kill is an interruption", "sidecar/node/interruptions.go", "return e.Killed", "return false", nodeTest + "TestInterruption_IsReported"},
	}
}
