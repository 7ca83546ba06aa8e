package mutants_test

// checklistGuards keep a reopening from leaving out an effect that decides something, or that its caller
// cannot have seen (DESIGN 5.9).
func checklistGuards() []mutant {
	const checklist = "shared/lease/checklist.go"
	const checklistTests = rules + " -run=Checklist"
	return []mutant{
		{"I7: an idempotency key needs an outcome", checklist, `return e.Key != "" || decidesOrdinal`, "return decidesOrdinal", storyBreaks("hasty-reopening-over-an-unknown-effect", "I6")},
		{"a killed command with an ordinal needs an outcome", checklist, "e.IsCommand() && l.Ordinal != 0", "false", checklistTests},
		{"I6: no checklist is final before its node has reported", checklist, "return l.Accounted && l.Exclusive", "return l.Exclusive", checklistTests},
		{"I6: no checklist of several holders is final", checklist, " && l.Exclusive", "", checklistTests},
		{"I6: no checklist is final after a failed check", checklist, " && l.Purpose == Work", "", checklistTests},
		{"I6: no checklist of a quarantine is final", checklist, "r.State == Blocked && !r.Forgotten", "!r.Forgotten", checklistTests},
		{"I6: no checklist is final after a data loss", checklist, "r.State == Blocked && !r.Forgotten", "r.State == Blocked", checklistTests},
		{"I6: a list of effects must be complete", checklist, "return k.IsFinal && !worksFromList", "return k.IsFinal && (!worksFromList || true)", checklistTests},
		{"I6: a decision from before a report leaves out no effect", checklist, " || r.NamesAllEffects", "", checklistTests},
		{"I6: a reconciler names what is reported during its claim", checklist, " && !isAfterClaim", " && (!isAfterClaim || true)", checklistTests},
		{"I6: the advised command names a node that has not reported", checklist, "if awaitsNode && !r.Forgotten {", "if awaitsNode && false {", checklistTests},
		{"I6: a reopening without a node leaves out no effect", "authority/internal/coordinator/operator/reconcile.go", " || len(r.Without) > 0", "", "./authority/internal/rpc -run=FromBeforeTheReport"},
	}
}
