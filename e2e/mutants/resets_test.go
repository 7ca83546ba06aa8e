package mutants_test

// resetGuards keep a device that has a hook closed until it is reset (FC-82).
func resetGuards() []mutant {
	const (
		due     = "shared/lease/service.go"
		healing = "shared/lease/reset.go"
		keep    = "shared/lease/keep.go"
	)
	const unlisted = "authority/internal/engine/decide/reset.go"
	const (
		deadHost  = "shared/lease/deadhost.go"
		hostWatch = "authority/internal/fleet/resethooks/hostwatch.go"
		sweeper   = "authority/internal/replica/sweeper/deadhosts.go"
		hostTests = "./authority/inmemory -run=TestDeadHost"
	)
	return []mutant{
		{"the device of a dead host is not granted", deadHost, "if mustClose &&", "if false &&", story("device-of-a-dead-host")},
		{"the return of a host quarantines nothing", deadHost, " || c.hasLostHost()", "", hostTests},
		{"a quick reboot of a host quarantines nothing", healing, "if r.IsHostStarting {", "if false {", story("device-whose-host-reboots")},
		{"a dead host closes no held device", deadHost, " && len(c.Leases) == 0", "", hostTests},
		{"a dead host closes no reserved device", deadHost, "r.Kind != reservation.Freeze &&", "r.Kind == reservation.Drain &&", hostTests},
		{"a dead host closes no device of another site", deadHost, " || f.CheckSiteMayGrant(c.Scope.Scope.String(), false) != nil", "", hostTests},
		{"a host that restarts is not dead", hostWatch, "max(hostTimeout, s.TTL)", "s.TTL / 2", story("device-outlasts-an-outage")},
		{"a host is not dead after an outage", hostWatch, " || w.observedAt.Sub(w.watchedSince) < hostTimeout", "", hostTests},
		{"an authority that no node reaches closes no device", sweeper, "c.hosts.WasAuthorityReachable() && ", "", story("device-outlasts-an-outage")},
		{"FC-82: a lift during a data loss is followed by a reset", due, "c.Scope.State == Blocked && !c.Scope.wasGranted()", "false", storyBreaks("device-undrained-during-a-data-loss", "FC-82")},
		{"a declared hook outlasts a failover", "authority/internal/engine/declarations.go", "if !lacksHooks {", "if lacksHooks || !lacksHooks {",
			storyBreaks("failover-loses-the-declaration-of-a-hook", "FC-82")},
		{"a use without a hook needs a reset", due, "return l.isTouchedSinceReset(how.hook)", "return false", storyBreaks("device-used-on-a-node-without-a-hook", "FC-82")},
		{"a reopening is no reset", due, "l.Purpose == Reconcile && c.Scope.State != Open", "l.Purpose == Reconcile", storyBreaks("device-reopened-after-a-failed-reset", "FC-82")},
		{"a reset follows a drain by its epoch", "shared/lease/reset.go", "case l.standsInForTouch():", "case false:", storyBreaks("reset-after-a-drain-and-a-clock-step", "I9")},
		{"a keep passes the due reset on", keep, `k.setMark(markResetDue, "")`, "", storyBreaks("device-kept-on-a-node-without-a-hook", "FC-82")},
		{"a failed reset that is retried closes the device", healing, "rec.State, rec.Reason = Blocked, failure", "l.Unsettled = false", storyBreaks("device-heals", "FC-82")},
		{"a reset follows a drain", due, "		return hasEnded\n", "		return false\n", storyBreaks("device-undrained", "FC-82")},
		{"a reset follows an unused reservation", due, "return tookWholeScope && hasEnded && hasBegun", "return tookWholeScope && hasBegun && false", storyBreaks("device-reserved-and-unused", "FC-82")},
		{"a reset that began before the lift does not count", due, "return l.WasTouched()", "return false", storyBreaks("device-undrained-during-its-reset", "FC-82")},
		{"a keep remembers the lift", due, "		return marked\n", "		return Change{}\n", storyBreaks("device-undrained-while-kept", "FC-82")},
		{"the reset after a lift ends no keep", due, "units < p.Slots()", "units <= p.Slots()", storyBreaks("device-undrained-while-kept", "expect")},
		{"retries never stop", healing, "if !isRetried || ", "if CountFailedResets(c.Unsettled) >= 9 || !isRetried || ", storyBreaks("device-heals-after-a-power-cut", "expect")},
		{"a clean end leaves a free kind open", "shared/policy/config.go", "f.Policy.ResetsFreeScope = hook != lease.NoResetHook", "f.Policy.ResetsFreeScope, f.Policy.ResetHook = hook != lease.NoResetHook, hook", storyBreaks("free-kind-stays-open-after-a-clean-end", "expect")},
		{"the hook of a free kind runs after a crash", "shared/policy/config.go", " || f.isFreeByDefault()", "", storyBreaks("hook-of-a-free-kind-runs-after-a-crash", "FC-82")},
		{"a misspelt device gets no work", "authority/internal/fleet/inventory/unlisted.go", "if p.IsListedDevice || ", "if true || ", storyBreaks("misspelt-device-is-refused", "expect")},
		{"a name that was granted before keeps its hook", unlisted, "if before.Epoch == 0 {", "if !isUnlisted {", storyBreaks("unlisted-device-keeps-its-hook", "FC-82")},
		{"a name that is listed later gets its first reset", "authority/internal/engine/decide/reset.go", "case inventory.HasSkippedReset(rec):", "case false:", storyBreaks("unlisted-name-is-listed-later", "FC-82")},
		{"an unclaimed grant leaves a skipped reset due", unlisted, "s.rememberOwedReset(ch, *granted)", "", storyBreaks("unlisted-name-is-listed-during-a-keep", "FC-82")},
		{"a touch of a listed name needs a reset", unlisted, " || isTouched", " || isTouched && false", storyBreaks("unlisted-name-is-touched-while-it-is-listed", "FC-82")},
		{"a force-release gives an unlisted name no hook", unlisted, "if a.Verb == VerbForceRelease {", "if false {", storyBreaks("unlisted-name-is-force-released", "expect")},
	}
}
