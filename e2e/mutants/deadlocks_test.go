package mutants_test

// deadlockGuards keep handovers, quotas and keeps from waiting for themselves, and queues in order.
func deadlockGuards() []mutant {
	const (
		decide    = "authority/internal/engine/decide/"
		nodes     = "authority/internal/coordinator/nodes/"
		quota     = "authority/internal/coordinator/quota/"
		handovers = "./authority/inmemory -run=TestS7_|TestI10_TheLineage"
		positions = "./authority/internal/engine/decide -run=TestI9_ARequestThatIsSentAgain"
		pipelines = "./authority/internal/coordinator/nodes"
	)
	return []mutant{
		{"S7: a handover grants what a holder asks for", "shared/lease/domain.go", " || r.Finishing", "", handovers},
		{"S7: a holder's request goes before those that are held back", "shared/rules/waitqueue/waiter.go", "w.OrderAt.Add(-lead)", "w.OrderAt", handovers},
		{"S7: the next job of a keep goes before a holder's request", "shared/rules/waitqueue/waiter.go", "-2 * lead", "-lead", handovers},
		{"S7: a holder's request passes a full queue", decide + "submit.go", "return w.Continues || w.Finishing", "return w.Continues", handovers},
		{"S7: a holder's request from before the handover is promoted", decide + "handover.go", "if !w.Finishing {", "if false {", handovers},
		{"S7: who holds what a holder waits for finishes too", decide + "handover.go", "wanted[l.Scope] || ", "", handovers},
		{"S7: who holds a device that a holder waits for finishes too", decide + "handover.go", "range devices.ListAwaitedScopes(w) {", "range w.Scopes() {", storyBreaks("sites-handover-waits-through-a-device", "deadlock")},
		{"S7: a holder gets any device during its handover", decide + "devicequeue.go", "request.Finishing); barred != nil", "false); barred != nil", storyBreaks("sites-handover-and-nested-devices", "deadlock")},
		{"S7: a holder may begin an idempotency key", "shared/idempotency/site.go", "if finishing {", "if false {", handovers},
		{"S7: the execution of a key gets its scopes", decide + "handover.go", "heldBack[w.ID] || ", "", handovers},
		{"S7: a handover cancels itself at its timeout", "shared/rules/domain/handover.go", "r.Handover.Timeout > 0 &&", "false &&", handovers},
		{"I10: a lineage of another tenant is another operation", decide + "group.go", "l.Node == o.node ||", "true ||", handovers},
		{"FC-107: a request for several units can be part of a cycle", "shared/rules/waitqueue/deadlock.go", "return a.Units > 1", "return false", story("deadlock-behind-several-units")},
		{"FC-107: a wait for the request around it hides no deadlock", "sidecar/node/lineage.go", "if !n.couldHideDeadlock(r, earlier) {", "if true {", story("deadlock-inside-a-waiting-request")},
		{"FC-33: a queued request shares the lease that opens around it", "sidecar/node/claims.go", "n.turns.onHoldOpened(h)", "", story("shared-lease-of-a-waiting-request")},
		{"an operation under way passes a quota", nodes + "coordinator.go", "if ticket.Depth > 0 {", "if false {", pipelines},
		{"the next job of a keep passes a quota", decide + "submit.go", "s.promoteIfNextJob(f, r.Waiter).Continues || ", "", pipelines},
		{"a nested request passes a quota", decide + "submit.go", ">= depth {", ">= depth+100 {", pipelines},
		{"a level of nesting passes a quota only once", decide + "submit.go", "s.nestingDepth(operationOf(r.Waiter)) >= depth", "s.nestingDepth(operationOf(r.Waiter)) > 0", pipelines},
		{"no request passes a rate", quota + "excess.go", "s.rule, now) > 0 {", "s.rule, now) < 0 {", pipelines},
		{"only a node that may acquire a scope gives it back", nodes + "keep.go", "; denied != nil {", "; denied != nil && false {", pipelines},
		{"a job that runs at a give-back keeps nothing", "shared/lease/keep.go", `case was.GivenBackBy() != "":`, "case false:", pipelines},
		{"a job that waits at a give-back keeps nothing", "shared/lease/acquire.go", `if r.GivenBackBy != "" {`, "if false {", pipelines},
		{"I9: a request that is sent again keeps its position", decide + "submit.go", "w.PlacedAt = w.EnqueuedAt.Add(-credit)", "", positions},
		{"I9: a claimed wait stays within the aging bound", decide + "submit.go", "time.Duration(r.MaxPriority-w.Priority)*s.decider.Aging", "lease.MaxWait", positions},
		{"I9: only a job's own request proves its wait", decide + "submit.go", "return sameJob && ", "return (sameJob || true) && ", positions},
		{"FC-15: a job that has missed its turn queues at the end", decide + "submit.go", "if r.MissedTurn {", "if false {", positions},
	}
}
