package mutants_test

// renewalGuards end a lease with its job, and keep it for a job that lives (DESIGN 4.12).
func renewalGuards() []mutant {
	const (
		renewals = "sidecar/internal/localapi/renewals.go"
		binding  = "sidecar/internal/localapi/binding.go"
		jobs     = "sidecar/node/jobs.go"
		script   = "sidecar/internal/cli/renew/script.go"
		unit     = "./sidecar/internal/localapi -run=TestRenewals_"
		command  = "./sidecar/cmd/forgeyard -run="
	)
	return []mutant{
		{"an outage is no silence", renewals, "case held.Term.State == ownership.Owned:", "default:", unit},
		{"a short renewal counts", renewals, " || h.hasBegun", "", unit},
		{"a renewer counts after a restart", renewals, " || isFormerAlive", " || isFormerAlive && false", unit},
		{"a watched process stands for the job", jobs, " && r.Binding.WatchedPID == 0", "", command + "TestAcquire_NeedsNoRenewals"},
		{"a running step is a sign of life", renewals, " || held.HasRunningStep", "", command + "TestAcquire_EndsWithItsJob"},
		{"a restart keeps the tie", "sidecar/node/restart.go", "r.Options.EndsWithJob = c.EndsWithJob", "", command + "TestRenew_GoesOnAfter"},
		{"an extension keeps the renewer", binding, "withRenewerOf(b, before)", "b", command + "TestRenew_GoesOnAfter"},
		{"a cleanup in the group keeps the lease", script, "stat.Group == s.Group || ", "", command + "TestRenew_LastsUntil"},
		{"a cleanup in another group keeps the lease", script, " || s.isOfSameJob(pid)", "", command + "TestRenew_LastsUntil"},
		{"a cleanup with the log keeps the lease", script, "slices.Contains(s.Logs, pipe)", "false", command + "TestRenew_LastsUntil"},
		{"a server in the background keeps no lease", script, "s.WasCancelled && ", "", command + "TestRenew_EndsWithItsScript"},
		{"a daemon with the log keeps no lease", script, "stat.Session == s.Session && ", "", command + "TestRenew_EndsWithItsScript"},
	}
}

// stepStopGuards stop the running step of a job whose lease has ended early, and nothing else (DESIGN 4.13).
func stepStopGuards() []mutant {
	const (
		stops   = "sidecar/node/stepstops.go"
		choose  = "sidecar/internal/process/stepstop/choose.go"
		signal  = "sidecar/internal/process/stepstop/signal.go"
		read    = "sidecar/internal/process/stepstop/read.go"
		helpers = "sidecar/internal/process/stepstop/helpers.go"
		table   = "./sidecar/internal/process/stepstop -run=TestChoose"
		command = "./sidecar/cmd/forgeyard -run=TestStepStop_"

		helperTests = "./sidecar/cmd/forgeyard -run=TestStepHelper_"
		stopperTest = "./sidecar/internal/process/stepstop -run=TestSearch_"
	)
	return []mutant{
		{"a loss stops the step", stops, "if h.term.State == ownership.Lost {", "if h.term.State == ownership.Lost && false {", storyBreaks("step-of-a-lost-lease-is-stopped", "I5")},
		{"a job that has gone gets no signal", stops, "h.isTimeOver && ", "", command + "SignalsNothing"},
		{"a later step is a cleanup", stops, "p.stop.phase = StopBegun", "", command + "SparesAStepThatStartsLater"},
		{"a step gets one TERM", signal, "selectNew(chooseProcesses(r), stopping, search.UID)", "selectNew(chooseProcesses(r), nil, search.UID)", stopperTest},
		{"a daemon is no part of a step", choose, "isDaemon := p.session != session", "isDaemon := false", table},
		{"an inner run ends its own command", choose, "isDaemon || p.isForgeyard", "isDaemon", table},
		{"a runner is no script", choose, "r.isWatched || r.isInit", "r.isInit", table},
		{"a foreign shell is no script", read, "isForeign: s.Steps.IsRootForeign", "isForeign: false", command + "SparesAnotherJob"},
		{"an ancestor can be of another job", read, ":= top.carriesOtherJob && ", ":= false && top.carriesOtherJob && ", command + "SparesAnotherJob"},
		{"a shell can be the runner", read, "if isRunning {", "if false && isRunning {", command + "SparesAShellThatIsOnlyTheRunner"},
		{"a subshell can be of another job", choose, " && !child.runsOtherJob()", "", table},
		{"another container is spared", read, " && isInNamespace(p, namespace) {", " {", command + "SparesAnotherContainer"},
		{"two helpers send one TERM", helpers, "slices.Concat(o.Signalled, h.listFound(job))", "slices.Concat(o.Signalled)", helperTests + "SendsOneTerm"},
		{"a restart loses no stop by a helper", helpers, " || slices.Contains(search.Known, unseenStep)", "", helperTests + "StopsTheStepAfter"},
	}
}
