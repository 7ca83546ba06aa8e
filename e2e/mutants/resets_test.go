package mutants_test

import "testing"

// resetGuards keep a device that has a hook closed until it is reset (FC-82).
func resetGuards() []mutant {
	const due, healing, keep = "shared/lease/resetdue.go", "shared/lease/healing.go", "shared/lease/keep.go"
	return []mutant{
		{"a use without a hook needs a reset", due, "case p.ResetHook == NoResetHook, !how.clean, how.hookRan:", "case true:", storyBreaks("device-used-on-a-node-without-a-hook", "FC-82")},
		{"a reopening is no reset", due, "return c.Scope.State == Open", "return false", storyBreaks("device-reopened-after-a-failed-reset", "FC-82")},
		{"a keep passes the due reset on", keep, `k.setMark(markResetDue, "")`, "", storyBreaks("device-kept-on-a-node-without-a-hook", "FC-82")},
		{"a failed reset that is retried closes the device", healing, "rec.State, rec.Reason = Blocked, failure", "l.Unsettled = false", storyBreaks("device-heals", "FC-82")},
	}
}

func TestEveryMutantOfResetsIsKilled(t *testing.T) {
	build(t, resetGuards()).killAll(t, resetGuards())
}
