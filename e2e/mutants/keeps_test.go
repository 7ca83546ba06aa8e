package mutants_test

// keptFailureGuards let only an ordinary failure keep a scope, and only if its job has asked for that.
func keptFailureGuards() []mutant {
	const (
		decision = "sidecar/node/keeps.go"
		endings  = node + " -run=TestKeepDespiteFailure_NeedsAJobThatHasEndedByItself"
		keep     = rules + " -run=TestKeep_AfterAFailure"
	)
	return []mutant{
		{"a failure keeps a scope on request", decision, `h.keeps = h.noKeepReason == ""`, "", endings},
		{"a failure keeps nothing by default", decision, " || !h.options.KeepsDespiteFailure", "", node + " -run=TestKeepFor_KeepsNothingAfterAFailure"},
		{"a timeout keeps nothing", decision, "case result.ExitCode == lease.ExitTimedOut:", "case false:", endings},
		{"a cancel or a crash keeps nothing", decision, "case wasInterrupted:", "case false:", endings},
		{"a job without a result keeps nothing", decision, "case !result.Status.IsKnown():", "case false:", endings},
		{"the keep of a failed job has no ordinal", "shared/lease/keepmaker.go", "l.Ordinal = 0", "", keep},
		{"a keep names its maker", "shared/lease/keepmaker.go", "l.Marks = l.Marks.with(markKeptBy, job.Holder.String())", "", keep},
	}
}
