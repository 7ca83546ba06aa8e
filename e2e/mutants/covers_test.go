package mutants_test

// coverGuards let a node account for a lease that was granted without a claim (DESIGN 3, Session 6).
func coverGuards() []mutant {
	const covered = "sidecar/node/claims.go"
	powerCut := storyBreaks("power-cut-before-the-grant-arrives", "account")
	return []mutant{
		{"a request has a cover before it is sent", covered, "n.records.addChanges(cover)", "n.records.addChanges(n.session.latestRecord())", powerCut},
		{"the cover of a request is synced", covered, "n.records.writeAndContinue(stored)", "n.records.appendAndContinue(stored)", powerCut},
		{"a covered grant names the policy", "authority/internal/coordinator/nodes/acquire.go", "p.namesPolicy = r.Covered", "", story("grace-keeps-response")},
		{"a request in a queue is not covered", "authority/internal/engine/decide/queue.go", "w.Covered = false", "", storyBreaks("power-cut-in-the-queue", "account")},
	}
}
