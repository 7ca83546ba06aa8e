package mutants_test

// stepGuards keep a step from being repeated beside its own unknown attempt.
func stepGuards() []mutant {
	const (
		inNode, stepTests, attemptTests = "sidecar/node/steps.go", node + " -run=TestSteps_", node + " -run=TestAttempts_"
		inJournal, findTests, endTests  = "sidecar/journal/steps.go", "./sidecar/journal -run=TestFindUnknownAttempt_", "./sidecar/journal -run=TestEndStep_"
		inAPI, retryTests               = "sidecar/internal/localapi/steps.go", "./sidecar/cmd/forgeyard -run=TestRetry_"
	)
	return []mutant{
		{"a step that has ended makes no call", inNode, "return h.stage <= silencing }", "return true }", stepTests},
		{"a killed command counts for its step", inNode, "return h.stage <= silencing }", "return h.stage <= open }", stepTests},
		{"a run without a job is no step", inNode, "if !r.isOfLargerJob() {\n\t\treturn \"\"", "if false {\n\t\treturn \"\"", stepTests},
		{"a step inside the hold of a program counts", inNode, "{ return h.shared }", "{ return false }", stepTests},
		{"a step ends with its last hold", inNode, ` || r.isRunningStep() {`, " {", stepTests},
		{"no success of a step counts under per-effect", inNode, " && !kept.term.Confirm", "", stepTests},
		{"a retry is refused only under reconcile", inNode, " && h.blocksAfterUnknownOutcome() {", " {", attemptTests},
		{"a retry is refused before the policy is known again", inNode, " || awaitsPolicy", " || awaitsPolicy && false", attemptTests},
		{"the kill of a run is remembered", inNode, "h.activity != finished || ", "", attemptTests},
		{"the kill of a command is remembered", inNode, " || h.ending.isExitOfSignal()", "", attemptTests},
		{"a step that has blocked its scope is not remembered", inNode, " || blocksOwnScope {", " || blocksOwnScope && false {", attemptTests},
		{"a killed step is stored", inNode, "n.storeRequest(member)", "", attemptTests},

		{"an unknown attempt refuses its retry", inAPI, "range held.Attempts.Held {", "range held.Attempts.Held[:0] {", retryTests + "IsRefusedBeside"},
		{"a killed attempt refuses its retry", inAPI, "range held.Attempts.Killed {", "range held.Attempts.Killed[:0] {", retryTests + "IsRefused"},

		{"another command line is no retry", inJournal, "if r.Steps.Has(step) && selects(r) {", "if selects(r) {", findTests},
		{"a retry waits for a write in flight", inJournal, "ends = append(ends, r.ended)", "", findTests},
		{"a retracted stream refuses a retry", inJournal, ` || r.retraction != "" || `, " || ", endTests},
		{"a stream with a left write refuses a retry", inJournal, " || !r.WriteLeftAt.IsZero()", "", endTests},
		{"the success of a step judges its streams", inJournal, `return r.JudgedBy != "" || isHealthyStream`, "return isHealthyStream", endTests},
		{"the success of a step judges no cut stream", inJournal, " && r.isJudgedByStep():", ":", endTests},
		{"only a cancel ties an older stream to a step", inJournal, `case result.Interruption != "" && `, "case ", endTests},
	}
}
