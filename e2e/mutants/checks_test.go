package mutants_test

// checkGuards decide when the check of a job runs, and what it records (DESIGN 5.9).
func checkGuards() []mutant {
	const rule, observation = "authority/internal/engine/decide/check.go", "shared/lease/evidence.go"
	return []mutant{
		{"a check runs only if its job could", rule, "if ok || (isOnlyHeld && getsItLater) {", "if true || ok || (isOnlyHeld && getsItLater) {", storyBreaks("check-waits-for-a-freeze", "acknowledged")},
		{"I6: no check runs while a node is silent", "authority/internal/coordinator/evidence.go", "len(l.Silent) > 0)", "false)", storyBreaks("check-waits-for-a-silent-node", "I6")},
		{"a patient job checks when the obstacle is gone", "sidecar/node/requests.go", "return r.CheckFor.Patient && a.Closed()", "return false", storyBreaks("check-waits-for-a-freeze", "expect")},
		{"I7: the silence of a check settles no key", observation, `if said.Outcome == effect.Unknown && e.Effect.Key != "" {`, "if false {", storyBreaks("check-finds-a-killed-build", "I7")},
		{"FC-38: a success that a check finds records its ordinal", observation, "if !hasSucceeded ||", "if true || !hasSucceeded ||", storyBreaks("check-finds-a-killed-build", "acknowledged")},
	}
}
