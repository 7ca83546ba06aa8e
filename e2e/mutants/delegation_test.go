package mutants_test

// delegationRules keep a delegation one lease, through recalls and restarts.
func delegationRules() []mutant {
	const (
		rule        = "shared/lease/delegation.go"
		delegations = "sidecar/node/delegations.go"
		uses        = "sidecar/node/uses.go"
	)
	return []mutant{
		{"I2: each use takes the next epoch of its block", uses, "d.next++", "", storyBreaks("delegation-outage", "I2")},
		{"I2: no use begins beyond its block", delegations, "d.next >= epoch.Epoch(d.Epoch) || ", "", storyBreaks("delegation-renewal", "I2")},
		{"I1: a delegation has one use at a time", uses, ` || d.use != ""`, "", story("delegation-recall")},
		{"I5: a restored use keeps its delegation", uses, `if c.Delegation == "" ||`, `if true ||`, story("delegation-restart")},
		{"I5: a delegation is no stray lease", "sidecar/node/leaseset.go", "n.delegations.byID[l.ID] != nil", "false", storyBreaks("delegation-outlasts-a-set", "I5")},
		{"I5: a recall waits for the running use", delegations, `if d.use == "" {`, "if true {", storyBreaks("delegation-recall", "I5")},
		{"I9: a waiter recalls a delegation", rule, "case c.Scope.Queued > 0:", "case false:", story("delegation-idle")},
		{"FC-38: a request with an ordinal is no use", uses, "plain := BasicOptions{", "plain := BasicOptions{Ordinal: r.Ordinal, ", storyBreaks("delegation-and-an-older-build", "acknowledged")},
		{"no use begins after a recall", delegations, " || l.IsRecalled()", "", story("delegation-idle")},
		{"an idle delegation is not busy", "sidecar/node/refusals.go", "a.Reason == lease.Recalling", "false", story("delegation-idle")},
		{"a freeze recalls its delegations", "authority/internal/coordinator/operator/reservations.go", "a = c.recallForReservation(ctx, a)", "", storyBreaks("delegation-freeze", "acknowledged")},
		{"a freeze warns of delegations that a restore has lost", "authority/internal/engine/history.go", "since.MayLackLeases || ", "", storyBreaks("delegation-restore-and-freeze", "acknowledged")},
		{"a freeze warns of delegations that a failover hides", "authority/internal/engine/history.go", "if err := e.Renew(ctx); err != nil {", "if err := ctx.Err(); err != nil {", storyBreaks("delegation-failover-during-a-freeze", "acknowledged")},
		{"I5: a delegation that a set has overtaken is not used", delegations, "overtaken || d.closed", "overtaken && d.closed", storyBreaks("delegation-late-grant", "I5")},
	}
}
