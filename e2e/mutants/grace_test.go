package mutants_test

// graceGuards let a paused command outlast its hard deadline (DESIGN 4.9).
func graceGuards() []mutant {
	const suspension, rule = "sidecar/node/suspension.go", "shared/lease/grace.go"
	return []mutant{
		{"a hold continues only under the same history token", suspension, "n.loseAllHolds(historyGap)", "", storyBreaks("grace-forgotten-successor", "I5")},
		{"search: a hold continues only under the same history token", suspension, "n.loseAllHolds(historyGap)", "", model + "suspended"},
		{"a data loss changes the token", "authority/internal/coordinator/nodes/session.go", "h.LostAt.UnixMicro()", "1", storyBreaks("grace-forgotten-successor", "I5")},
		{"a paused command has not ended", suspension, "n.work.Suspend = append(", "h.activity = finished; n.work.Suspend = append(", story("grace-is-over")},
		{"a suspension cuts what is in flight", suspension, "n.work.Suspend = append(n.work.Suspend, h.term.Key)", "", story("grace-cuts-calls")},
		{"only a paused command is suspended", suspension, "wait == 0 && !isPaused(h)", "isPaused == nil", story("grace-run-is-paused")},
		{"a pause counts for one period of uncertainty", "sidecar/node/trust.go", "return cmp.Or(n.Since, n.now.Boot)", "return cmp.Or[boottime.Instant](1)", story("grace-report-of-an-earlier-pause")},
		{"a lease stays within its grace", "shared/lease/settle.go", " && !f.IsInGrace(p, l, s)", "", story("grace-nobody-waits")},
		{"a lease in its grace ends for a grant", rule, "if !slices.ContainsFunc(c.Leases, inGrace) {", "if true {", story("grace-successor")},
		{"an expired session is resumed within its grace", "shared/lease/session.go", "f.isWithinGrace(s) &&", "false &&", story("grace-sidecar-restarts")},
		{"only a set resumes a suspended hold", "sidecar/node/trust.go", "n.suspension.isActive() && !p.isSet", "false", node + " -run=TestOnlyASetResumes"},
		{"a lost part ends the paused command around it", "sidecar/node/suspension.go", "n.tieToAncestors(r, r.Binding.processChain())", "", node + " -run=TestALostNestedHold"},
	}
}

// gatedGuards let a hold without a command outlast its hard deadline, with its writes (DESIGN 4.9).
func gatedGuards() []mutant {
	const (
		suspension = "sidecar/node/suspension.go"
		held       = "sidecar/ownership/heldconnection.go"
		waiting    = "sidecar/internal/egress/proxy/mutate.go"
	)
	const wrap, command = "sidecar/internal/cli/wrap/", "./sidecar/cmd/forgeyard"
	const proxy, declared = "./sidecar/internal/egress/proxy", "./sidecar/internal/egress/declared"
	return []mutant{
		{"only a caller that asks is suspended", suspension, `return r.Grace && r.Binding.Work == ""`, `return r.Binding.Work == ""`, node + " -run=TestGatedHold_IsSuspendedOnlyIfItHasAsked"},
		{"named work cancels the grace", suspension, `return r.Grace && r.Binding.Work == ""`, "return r.Grace", node + " -run=TestGatedHold_HasNoGraceWhile"},
		{"a waiting write needs the same history token", suspension, "n.loseAllHolds(historyGap)", "", storyBreaks("grace-gated-forgotten-successor", "I5")},
		{"a gated hold is lost by request", "sidecar/node/suspension.go", "!first.request.isGated() && ", "", story("grace-gated-is-lost-by-request")},
		{"a release waits for the verdict", "sidecar/node/callers.go", "named.request.isGated() &&", "false &&", story("grace-gated-release-waits")},
		{"release judges by its response", "sidecar/internal/cli/release/release.go", "case last.GetState() == string(ownership.Lost):", `case last.GetState() == "":`, command + " -run=TestRelease_FailsIfASuccessorHasHadTheScope"},
		{"an effect pauses with its run", "sidecar/internal/cli/effect/effect.go", "hold.ReportPaused = func(int64) {}", "", command + " -run=TestEffect_PausesAndContinuesWithTheRunAroundIt"},
		{"a step waits for the verdict", "sidecar/node/localqueue.go", "n.timers.cancel(r.holds[0], waitTimeout)", "", story("grace-gated-step-waits")},
		{"a watcher that has not asked sees no grace", "sidecar/internal/localapi/service.go", "if !r.GetGrace() {", "if false {", "./sidecar/internal/localapi -run=TestWatch_ShowsTheGrace"},
		{"a write waits only with a grace", "sidecar/gate/refusal.go", "t.GraceUntil != 0 || ", "true || ", gate + " -run=TestAdmitOrDefer"},
		{"a waiting write ends with its caller", waiting, "final == nil && hasCallerLeft(r)", "false", proxy + " -run=TestWaitingWrite_NeverLeavesAfterAClose"},
		{"a response is not kept under free", held, "t.OnUncleanEnd == lease.ReconcileAfter ||", "t.OnUncleanEnd != lease.CleanAfter ||", storyBreaks("grace-cuts-response-under-free", "I5")},
		{"a claim names the policy", "authority/internal/coordinator/nodes/lease.go", "p.namesPolicy = true", "", story("grace-keeps-response-after-a-claim")},
		{"a connection with unacknowledged bytes is cut", "sidecar/internal/egress/deadlineguard.go", "if t.socket != nil && HasUnackedBytes(t.socket) {", "if false {", "./sidecar/internal/egress -run=TestKeepsResponse"},
		{"a connection in the middle of a write is cut", "sidecar/internal/egress/deadlineguard.go", "if t.isWriting || !lease", "if !lease", "./sidecar/internal/egress -run=TestKeepsResponse"},
		{"a connection is cut where a successor can start", "sidecar/internal/egress/deadlineguard.go", "if t.hasSent && !t.permit.isHeldThroughOutage() {", "if false {", "./sidecar/internal/egress/forward -run=TestOutage_Cuts"},
		{"one lease without a policy cuts a connection", held, " && !slices.ContainsFunc(leases, needsCut)", " || needsCut == nil", "./sidecar/internal/egress/forward -run=TestOutage_JudgesAConnection"},
		{"no byte leaves while a lease is uncertain", "sidecar/internal/egress/deadlineguard.go", "if i < 0 {", "if true {", "./sidecar/internal/egress/forward -run=TestOutage_HoldsBack"},
		{"an effect pauses only with its own command", "sidecar/internal/egress/declared/declared.go", " && a.PartOf == life.Permit.Term().PausedCommand", "", declared + " -run=TestEffect_Outlasts"},
	}
}

// consoleGuards hold a connection under the policy clean, and keep its reset waiting (DESIGN 4.9).
func consoleGuards() []mutant {
	const held, rule, guard = "sidecar/ownership/heldconnection.go", "shared/lease/heldconnection.go", "sidecar/internal/egress/deadlineguard.go"
	const watchdog = "./sidecar/internal/egress -run=TestHeldConnection"
	return []mutant{
		{"a connection is held under clean", held, " || t.OnUncleanEnd == lease.CleanAfter", "", story("console-outlasts-an-outage")},
		{"a frozen sidecar has a time to end it", held, "return max(t.Deadline, t.GraceUntil)", "return 0", storyBreaks("console-ends-with-a-frozen-sidecar", "I5")},
		{"the kill timer is armed for the grace", guard, "		t.armWatchdogForGraceLocked()", "		t.disarmWatchdogLocked()", watchdog},
		{"an acknowledged request keeps that timer", guard, "			t.relaxWatchdogLocked()\n			return 0", "			t.disarmWatchdogLocked()\n			return 0", watchdog},
		{"a write arms the kill timer for the deadline again", guard, "(t.unwatch == nil || t.isHeld)", "t.unwatch == nil", watchdog},
		{"a reset waits after a force release", "shared/lease/settle.go", "wait := f.EndDelay(p, l, s)", "wait := f.scopeLockDelay(p)", storyBreaks("console-delays-the-reset-after-a-force-release", "I5")},
		{"a reset waits after a revocation", rule, "s.End != SessionClosed", "s.End != SessionClosed && s.End != SessionRevoked", storyBreaks("console-delays-the-reset-after-a-revocation", "I5")},
		{"a reset waits after a new registration", rule, "s.End != SessionClosed", "s.End != SessionClosed && s.End != SessionReplaced", storyBreaks("console-delays-the-reset-beside-a-copy-of-its-node", "I5")},
		{"a reset waits for a slow clock", "shared/lease/grace.go", "s.Grace + s.Grace/5", "s.Grace", storyBreaks("console-delays-the-reset-for-a-slow-clock", "I5")},
		{"a reset waits after a data loss", rule, "return f.dataLossWaitLeft(0, delay)", "return 0", storyBreaks("console-delays-the-reset-after-a-data-loss", "I5")},
		{"a reset waits after a takeover", rule, "d == nil || d.Last.Action != domain.TakenOver", "d == nil || d.Last.Action == domain.TakenOver", storyBreaks("console-delays-the-reset-after-a-takeover", "I5")},
		{"a reset ends no neighbour in its grace", "shared/lease/grace.go", " && p.heldConnectionTime(l, s) == 0", "", story("console-of-a-pool-outlasts-the-reset-of-a-neighbour")},
	}
}
