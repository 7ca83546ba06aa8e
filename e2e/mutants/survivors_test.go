package mutants_test

// survivorGuards keep a scope from the next holder while a process of the former one lives (DESIGN 3, Session 7).
func survivorGuards() []mutant {
	const survivors, settle = "sidecar/node/survivors.go", "shared/lease/settle.go"
	return []mutant{
		{"I5: a receipt needs a search that finds no process", survivors, "if len(found) == 0 && p.isFinal {", "if p.isFinal {", storyBreaks("survivor-after-a-release", "I5")},
		{"I5: survivors are reported", survivors, "if isStillHeld || ", "if true || isStillHeld || ", story("survivor-after-a-forced-release")},
		{"I5: survivors are reported under all scopes of their command", survivors, "if other != h && other.stage.isHeld() {", "if false {", story("survivor-under-two-scopes")},
		{"I5: time ends no drain with survivors", settle, "if l.hasSurvivors() && !f.isSessionSilent(s, f.scopeLockDelay(p)) {", "if false {", rules + " -run=Survivors"},
		{"I5: survivors block a scope whatever its policy", settle, "if l.hasSurvivors() && !how.clean {", "if false {", storyBreaks("survivor-and-a-long-restart", "I5")},
		{"I5: no reset and no check beside survivors", "shared/lease/evidence.go", "if i < 0 || c.Scope.State != Blocked {", "if i < 0 || true {", rules + " -run=Survivors"},
		{"I5: a request to clean loads the leases that have survivors", "authority/internal/engine/decide/actions.go", "a.evidence = r.Waiter.Purpose == lease.Clean ||", "a.evidence = false ||", storyBreaks("survivor-and-another-nodes-reset", "I5")},
		{"I5: a restart keeps the processes of a hold", survivors, "stored.BootID == n.cfg.BootID &&", "false &&", storyBreaks("survivor-after-a-release", "I5")},
		{"I5: the processes of a reset hook are searched for", "sidecar/node/resethooks.go", "n.survivors.trackHook(h)", "", storyBreaks("survivor-of-a-reset-hook", "I5")},
		{"I5: a process that cannot be read is not gone", "sidecar/internal/process/observe/process.go", "if errors.Is(unix.Kill(pid, 0), unix.ESRCH) {", "if true {", "./sidecar/internal/process/observe -run=Hidden"},
		{"I5: a call is in flight until its send queue is empty", "sidecar/internal/egress/proxy/send.go", "if !egress.HasUnackedBytes(s.conn.raw) {", "if true {", egress + "/proxy -run=SendQueue"},
	}
}
