package mutants_test

// successGuards keep a cancelled command, or a lost lease, from counting as a success.
func successGuards() []mutant {
	const (
		wrap, command = "sidecar/internal/cli/wrap/", "./sidecar/cmd/forgeyard -run="
		overHTTP      = "./sidecar/internal/localapi -run=TestRelease_OverHTTP"
	)
	return []mutant{
		{"a cancelled command has not succeeded", "sidecar/internal/cli/run/commandend.go", "case end.Verdict != nil || end.WasCancelled:", "case end.Verdict != nil:", command + "TestCancel_IsNoSuccess"},
		{"a step that Ctrl-C has ended is unknown", wrap + "cancel.go", "case w.WasCancelled() && len(w.cancel.interrupts) > 0:", "case false:", command + "TestCancel_ByCtrlCLeaves"},
		{"a signal that comes with the exit is a cancel", wrap + "watcher.go", "for len(w.Signals) > 0 {", "for false {", "./sidecar/internal/cli/wrap -run=TestWatch_TakesASignal"},
		{"a release after a cancel records no success", "sidecar/internal/cli/release/release.go", "if r.succeeded && len(r.cancelledAt) > 0 {", "if false {", command + "TestRelease_RecordsNoSuccess"},

		{"Release returns a loss", "sidecar/client/release.go", "h.checkNotLost(r); lost != nil {", "h.checkNotLost(r); false {", "./sidecar/client/clienttest -run=TestRelease_ReturnsTheLoss"},
		{"a release over HTTP fails for each lost scope", "sidecar/internal/localapi/http.go", "append([]*pb.HoldEvent{last}, last.GetMore()...)", "append([]*pb.HoldEvent{}, last)", overHTTP},
		{"a release over HTTP fails for an abandoned hold", "sidecar/internal/localapi/http.go", " || !wasReleased {", " || !wasReleased && false {", overHTTP},
	}
}

// leftoverGuards judge the processes that outlive a command.
func leftoverGuards() []mutant {
	const (
		wrap, command      = "sidecar/internal/cli/wrap/", "./sidecar/cmd/forgeyard -run=TestLeftovers_"
		leftover, inspects = "sidecar/internal/process/leftover/", "./sidecar/internal/process/leftover -run="
		via, viaTests      = "sidecar/internal/cli/via/command.go", "./sidecar/internal/cli/via -run=TestCommand_FailsIf"

		failed = `w.Group.Code() != 0 || w.unfinishedWork != ""`
	)
	return []mutant{
		{"what a failed command leaves counts as cancelled", wrap + "cancel.go", failed, `w.unfinishedWork != ""`, command + "CountAsCancelled"},
		{"what a successful command leaves blocks nothing", wrap + "cancel.go", failed, "true", command + "CountAsCancelled"},
		{"unfinished work counts as cancelled", wrap + "cancel.go", failed, "w.Group.Code() != 0", command + "CountAsCancelled"},
		{"the holds around a wrapper learn of its cancels", wrap + "outerholds.go", "if len(w.CancelTimes()) == 0 {", "if true {", command},
		{"unfinished work fails the run", "sidecar/internal/cli/run/commandend.go", "cmp.Or(e.UnfinishedWork, e.undelivered", "cmp.Or(e.undelivered", command + "WithUnfinishedWork"},
		{"unfinished work leaves a step unknown", wrap + "cancel.go", `isAfterFailure || w.unfinishedWork != "":`, "isAfterFailure:", "./sidecar/internal/cli/wrap -run=TestWhyUnfinished_"},
		{"a leftover that is starting gets time", wrap + "leftovers.go", "t.leftoversDue = now.Add(startCheckInterval)", "", command + "FailTheRunIfTheyConnect"},
		{"leftovers are inspected before their KILL", wrap + "watcher.go", "if w.Timeline.exited != 0 && !w.hasLeaseEnded(now) {", "if false {", command + "CountWhenTheyAreKilled"},
		{"unfinished work fails a run with --via", via, `if c.unfinishedWork != "" {`, "if false {", viaTests},
		{"a leftover that is starting gets time with --via", via, "case c.end.Code != 0 || !c.group.isStarting(c.rules, sinceExit):", "default:", viaTests},

		{"a service is unfinished work", leftover + "leftover.go", `return r.Services != "" || `, "return ", command + "AreCalledAService"},
		{"a listener on loopback is no service", leftover + "reader.go", " && !s.local.Addr().IsLoopback()", "", command + "AreCalledAService"},
		{"a daemon is no service", leftover + "leftover.go", "p.servesTCP && !p.isDetached {", "p.servesTCP {", inspects + "TestInspect_FindsAService"},
		{"a daemon is no client", leftover + "leftover.go", "if p.isDetached || p.hasListener {", "if p.hasListener {", inspects + "TestFindClients"},
		{"a tunnel is no client", leftover + "leftover.go", "if p.isDetached || p.hasListener {", "if p.isDetached {", inspects + "TestFindClients"},
		{"the helper of a tunnel is no client", leftover + "leftover.go", "if !isSpared[other.pid] && p.talksTo(other) {", "if false {", inspects + "TestFindClients"},
		{"a helper has a pipe in each direction", leftover + "leftover.go", "p.writesTo(other) && other", "p.writesTo(other) || other", inspects + "TestFindClients"},
		{"a job server makes no helper", leftover + "leftover.go", " && !slices.Contains(p.readPipes, pipe)", "", inspects + "TestFindClients"},
		{"a busy leftover is not starting for ever", leftover + "leftover.go", "if sinceExit >= maxStartTime || ", "if ", inspects + "TestIsStarting_"},
		{"a socket of the run itself is no work", leftover + "reader.go", "case r.ownFiles[target]:", "case false:", inspects + "TestInspect_IgnoresASocket"},
		{"only a confined job has all connections fenced", leftover + "fence.go", "return f.HasOwnNetwork && ", "return ", inspects + "TestCoversTCP"},
		{"a connection inside the job is not fenced", leftover + "fence.go", " && !staysInJob(c, listeners)", "", inspects + "TestCoversTCP"},
	}
}
