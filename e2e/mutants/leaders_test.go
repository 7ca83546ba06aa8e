package mutants_test

// leaderGuards keep the children and the old work of a controller from a later hold.
func leaderGuards() []mutant {
	const (
		dir             = "sidecar/internal/leader/"
		writers, former = dir + "writers.go", dir + "former.go"
		run             = "./sidecar/internal/leader -run="
	)
	return []mutant{
		{"a descendant needs the mark of the hold", writers, "return m == l.mark || m == l.process.readMark()", "return true", run + "TestDescendant_NeverWritesUnder"},
		{"the child of a standby has no hold", writers, "if !l.coversProcess(from.process) {", "if false {", run + "TestDescendant_NeverWritesUnder"},
		{"each election has a mark of its own", dir + "process.go", "m := minMark + rand.N(maxMark-minMark)", "m := minMark + rand.N(mark(1))", run + "TestDescendant_KeepsItsHold"},
		{"an inherited connection gets no later hold", writers, "if refused == nil && c.openedUnder != l {", "if false {", run + "TestDescendant_NeverWritesOver"},
		{
			"a connection is checked again under each hold", writers,
			"if c.admitted != nil && c.admitted == e.findLeader() {\n\t\treturn c.admitted.key, nil",
			"if l := e.findLeader(); c.admitted != nil && l != nil {\n\t\treturn l.key, nil", run + "TestDescendant_NeverWritesUnder",
		},
		{"a stored mark counts only for its hold", dir + "hold.go", "if l.epoch != 0 && l.epoch != h.Term.Epoch {", "if false {", run + "TestRestart_GivesNoLaterHold"},
		{"no descendant renews the Lease", writers, "return process{}, e.newDescendantRefusal(from)", "return from.controller, nil", run + "TestDescendant_CannotWriteTheLease"},
		{"no descendant deletes the Lease", dir + "api.go", "if refused == nil && mayChangeLease(r, s.cfg.Lease) {", "if false {", run + "TestDescendant_CannotWriteTheLease"},
		{"a recovery needs the epoch that was lost", dir + "hold.go", "Expected: expected", "Expected: nil", run + "TestRecovery_GivesUp"},
		{"a restart forgets no lost term", dir + "statefile.go", "if !l.resumed {\n\t\te.restoreFormer(l)", "if !l.resumed {", run + "TestRecovery_GivesUp"},
		{"a write of the lost term is a recovery", former, "lost.acquireTime == w.acquireTime", "false", run + "TestRecovery_GivesUp"},
	}
}
