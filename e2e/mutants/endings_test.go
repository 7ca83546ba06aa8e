package mutants_test

// endingGuards decide whether the end of a job leaves its scope free.
func endingGuards() []mutant {
	const (
		forward, wrap      = "sidecar/internal/egress/forward/", "sidecar/internal/cli/wrap/"
		forwarder, command = "./sidecar/internal/egress/forward -run=", "./sidecar/cmd/forgeyard -run="

		keptFile, keptFileTests            = "sidecar/internal/storage/storedrelease/storedrelease.go", "./sidecar/internal/storage/storedrelease -run=TestRead_"
		storedReleases, storedReleaseTests = "sidecar/internal/localapi/storedreleases.go", "./sidecar/internal/localapi -run=TestStoredReleases_"
	)
	return []mutant{
		{"an ssh session that its server ends is unknown", forward + "observed.go", " || isEndOfSSH {", " || isEndOfSSH && false {", forwarder + "TestSSH_IsDone"},
		{"an ssh session that the release ends is unknown", forward + "outcome.go", "case c.releasedSSH.Load():", "case false:", forwarder + "TestSSH_IsDone"},
		{"an inner lease learns that the server has ended ssh", forward + "outcome.go", "case c.observer.isSSHEndedByProvider():", "case false:", forwarder + "TestSSH_ThatTheServer"},
		{"a write without a response is no mere connection", forward + "outcome.go", "case c.observer.lacksResponseToWrite():", "case false:", forwarder + "TestUnansweredWrite_"},
		{"a response after the job has left changes no cause", forward + "observed.go", "o.calls.hasLeftWrite || ", "", forwarder + "TestUnansweredWrite_"},
		{"a cancelled stream is reported with its final cause", "sidecar/journal/retract.go", "case wasOpen && e.Open():", "case false:", forwarder + "TestCancel_Names"},
		{"a cancelled stream ends unknown", "sidecar/journal/journal.go", `case retraction != "" && state != effect.Failed:`, `case retraction != "" && false:`, "./sidecar/journal -run=TestRetractStreams_"},
		{"no success settles a cancelled stream", "sidecar/journal/streams.go", " && !wasRetracted {", " && (!wasRetracted || true) {", forwarder + "TestJobSuccess_SettlesOnly"},
		{"a failed run waits for its abort", wrap + "abort.go", "end := earliest(now.Add(abortDelay),", "end := earliest(now,", "./sidecar/internal/cli/wrap -run=TestAwaitLateAbort_Counts"},
		{"SIGTERM after a failure is an abort", wrap + "watcher.go", "w.noteSignalAfterExit(s)", "", command + "TestAbort_"},
		{"SIGTERM in Jenkins is an abort", wrap + "watcher.go", "if w.AbortTime > 0 && ", "if false && ", command + "TestAbort_"},

		{"a write that was left before a cancel is not cut", "sidecar/journal/cutwrites.go", "case !e.WriteLeftAt.Before(from):", "default:", "./sidecar/journal -run=TestMarkWritesCut_"},
		{"a write of the cleanup is not cut", "sidecar/journal/cutwrites.go", "case e.StartedAt.After(to):", "case false:", "./sidecar/journal -run=TestMarkWritesCut_"},
		{"a write that was left before a crash is not cut", "sidecar/journal/recover.go", "\t\treturn cause\n", "\t\treturn effect.CauseConnectionCut\n", "./sidecar/journal -run=TestMarkWritesCut_"},
		{"a write that was left before a loss is not cut", forward + "outcome.go", "Write && !c.hasGivenUpWrite.Load()", "Write", forwarder + "TestUnansweredWrite_"},
		{"a release cuts no write", "sidecar/internal/egress/verdict.go", "isReleased(lease.Term()) || ", "", forwarder + "TestUnansweredWrite_"},
		{"a failure cuts no write", "sidecar/internal/localapi/release.go", "wasToldToEnd || killedAt != nil", "wasToldToEnd || true", command + "TestUnansweredWrite_"},

		{"the exit code of timeout is a cancel", wrap + "cancel.go", "(diedOfStopSignal || hasTimedOut)", "diedOfStopSignal", command + "TestCancel_IsReportedOnly"},
		{"a release with that code is a cancel", "sidecar/internal/localapi/release.go", "r.GetExitCode() == lease.ExitTimedOut", "r.GetExitCode() == -1", "./sidecar/internal/localapi -run=TestRelease_TakesTheExit"},
		{"SIGTERM on GitLab is an abort", wrap + "abort.go", "case cijob.IsGitLabContainer(p):", "case false:", command + "TestAbort_"},
		{"late bytes save no lost ssh session", forward + "conversation.go", "if c.isSSHLost {", "if false {", forwarder + "TestSSH_ThatItsClient"},
		{"an outage stalls an ssh session", forward + "outcome.go", "c.markIfStalled()\n", "\n", forwarder + "TestSSH_ThatAnOutage"},
		{"a failure makes a stalled session unknown", "sidecar/node/releases.go", "if h.jobResult.Status == lease.JobFailed {", "if false {", command + "TestStalledSession_"},
		{"an inner release leaves its open ssh session unknown", forward + "outcome.go", "case c.hasOpenSSHOf(released):", "case false:", forwarder + "TestSSH_ThatIsOpen"},
		{"a connection counts for a later lease", "sidecar/internal/egress/effects.go", "records...)\n\tl.countSentWrites(records)", "records...)", forwarder + "TestLeases_ALaterOneCounts"},

		{"a crash after an unread write blocks", "sidecar/gate/sent.go", " && c.unread.Load() == 0", "", command + "TestCrash_BlocksNothing"},
		{"a crash after a restart of the sidecar blocks", "sidecar/gate/sent.go", " || c.restored {", " {", gate + " -run=TestHasReadAllWrites"},
		{"a declared effect is not read", "sidecar/internal/egress/effects.go", " || l.Effect.Declared {", " {", command + "TestCrash_BlocksNothing"},
		{"a part of a response is none", forward + "httpcalls.go", " && len(c.pending) == 0", "", command + "TestCrash_BlocksNothing"},
		{"a crash beside another unknown effect blocks", "sidecar/keeper/work.go", "if open+unknown != 1 {", "if open+unknown == 0 {", command + "TestCrash_BlocksNothing"},
		{"a command that was told to end has not crashed", "sidecar/internal/cli/run/commandrunner.go", " && !end.WasKilled && !end.WasCancelled", "", command + "TestCrash_BlocksNothing"},
		{"a crash after an engine without a fence blocks", "sidecar/internal/confine/bypass.go", "n.hasGap.Store(true)\n\tif ", "if ", command + "TestCrash_BlocksAfter"},
		{"a nested job does not start without the wrapper of ssh", confineFolder + "steps.go", "checkSSHWrapper(sshErr, providers.HasConnectProvider,", "checkSSHWrapper(sshErr, false,", confineTest + "TestCheckNestedRun_"},
		{"a tool gets no right that its caller lacks", confineFolder + "callerrights.go", "if !now.Includes(start) {", "if false && !now.Includes(start) {", command + "TestFence_GivesNoTool"},
		{"a job that cannot be fenced does not start", "sidecar/internal/confine/steps.go", "if s.isRequired {", "if false {", command + "TestConfineRefusesIfASocket"},
		{"a crash of a job that is not confined blocks", "sidecar/node/releases.go", ":= h.ending.Crashed && h.isConfined() && ", ":= h.ending.Crashed && ", node + " -run=TestCrash_"},
		{"a crash after a loss blocks", "sidecar/node/releases.go", " && h.term.State != ownership.Lost\n\twasInterrupted", "\n\twasInterrupted", node + " -run=TestCrash_"},

		{"a damaged release is none", keptFile, "case !hasValidChecksum(content, key):", "case len(content) < sha256.Size:", keptFileTests},
		{"the release of another hold is none", keptFile, "append([]byte(holdKey), release...)", "release", keptFileTests},
		{"the release of another user is none", keptFile, " || owner != os.Geteuid() {", " || owner < 0 {", keptFileTests},
		{"a kept release has its cancel", storedReleases, "retractStreams(k.Effects, lease, release)", "_ = lease", command + "TestStoredRelease_HasItsCancel"},
		{"a kept cancel counts for later members", storedReleases, " || hasMember(other, h)", "", storedReleaseTests},
		{"a kept cancel counts for earlier members", storedReleases, " || hasMember(h, other)", "", storedReleaseTests},
		{"a cancel that the journal may have forgotten blocks", storedReleases, "> maxCancelAge }", "> 2*maxCancelAge }", storedReleaseTests},
		{"a kept cancel is on disk before its release", storedReleases, "k.Effects.Flush(context.Background()); err != nil {", "k.Effects.Flush(context.Background()); err != nil && false {", storedReleaseTests},
	}
}
