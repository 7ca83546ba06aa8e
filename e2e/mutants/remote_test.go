package mutants_test

// remoteGuards keep a scope until a command on another machine has ended.
func remoteGuards() []mutant {
	const (
		rule     = "sidecar/node/remotework.go"
		permits  = "./sidecar/internal/cli/wrap -run=TestRenewPermit"
		server   = "sidecar/internal/cli/wrap/remote.go"
		released = "remote-command-is-released-by-another"
		killed   = "remote-command-outlives-its-run"
	)
	return []mutant{
		{"a release waits for the last permit", "sidecar/node/quiescence.go", "if n.remoteWork.mayHavePermit(h) {", "if false {", storyBreaks(killed, "I5")},
		{"a permit lasts until the latest deadline", "sidecar/node/trust.go", "max(n.remoteWork.latestDeadline, next.Deadline)", "1", storyBreaks(killed, "I5")},
		{"a reported end needs no wait", rule, "named.request.Binding.Remote = false", "", storyBreaks(killed, "expect")},
		{"a release by another is no end of the work", "sidecar/node/callers.go", "if named.request.Binding.Remote {", "if false {", storyBreaks(released, "I6")},
		{"one permit is for all scopes", "sidecar/node/hold.go", " || h.request.Binding.Remote {", " {", node + " -run=TestRemoteWork_"},
		{"a restart of the sidecar ends no permit", "sidecar/node/restart.go", "n.fromNow(longestTTL - n.cfg.Budget.Margin)", "n.fromNow(0 * longestTTL)", storyBreaks("remote-command-outlives-its-sidecar", "I5")},
		{"a released hold gives no permit", server, "t.Hold.State == ownership.Owned && ", "ownership.Owned != \"\" && ", permits},
		{"a silent job gets no more time", server, "if state.LastPingAt == given.pingAt {", "if false {", permits},
		{"a shorter permit may not have arrived", server, "max(latestKillAt, given.killAt)", "given.killAt", "./sidecar/internal/cli/wrap -run=TestWatchRemote_"},
		{"a job counts a slow clock", "sidecar/internal/cli/via/command.go", "p.KillAfter/100*usablePercent", "p.KillAfter", "./sidecar/internal/cli/via -run=TestCommand_EndsWithItsPermit"},
	}
}
