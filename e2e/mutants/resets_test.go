package mutants_test

import "testing"

// resetGuards keep a device that has a hook closed until it is reset (FC-82).
func resetGuards() []mutant {
	const due, healing, keep = "shared/lease/reset.go", "shared/lease/reset.go", "shared/lease/keep.go"
	const unlisted = "authority/internal/engine/decide/reset.go"
	return []mutant{
		{"a use without a hook needs a reset", due, "case p.ResetHook == NoResetHook, !how.clean, how.hookRan:", "case true:", storyBreaks("device-used-on-a-node-without-a-hook", "FC-82")},
		{"a reopening is no reset", due, "return c.Scope.State == Open", "return false", storyBreaks("device-reopened-after-a-failed-reset", "FC-82")},
		{"a keep passes the due reset on", keep, `k.setMark(markResetDue, "")`, "", storyBreaks("device-kept-on-a-node-without-a-hook", "FC-82")},
		{"a failed reset that is retried closes the device", healing, "rec.State, rec.Reason = Blocked, failure", "l.Unsettled = false", storyBreaks("device-heals", "FC-82")},
		{"a name that was granted before keeps its hook", unlisted, "if before.Epoch == 0 {", "if !isUnlisted {", storyBreaks("unlisted-device-keeps-its-hook", "FC-82")},
		{"a name that is listed later gets its first reset", "authority/internal/engine/decide/reset.go", "case inventory.HasSkippedReset(rec):", "case false:", storyBreaks("unlisted-name-is-listed-later", "FC-82")},
		{"an unclaimed grant leaves a skipped reset due", unlisted, "s.rememberOwedReset(ch, *granted)", "", storyBreaks("unlisted-name-is-listed-during-a-keep", "FC-82")},
		{"a force-release gives an unlisted name no hook", unlisted, "if a.Verb == VerbForceRelease {", "if false {", storyBreaks("unlisted-name-is-force-released", "expect")},
	}
}

func TestEveryMutantOfResetsIsKilled(t *testing.T) {
	build(t, resetGuards()).killAll(t, resetGuards())
}
