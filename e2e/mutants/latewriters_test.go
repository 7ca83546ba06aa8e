package mutants_test

// lateWriterGuards notice a connection or an open port that outlasts its hold.
func lateWriterGuards() []mutant {
	const (
		writers       = "sidecar/internal/leader/writers.go"
		isOlder       = "c.openedUnder != l"
		inheritedTest = "./sidecar/internal/leader -run=TestInheritedConnection_"
	)
	return []mutant{
		{"I6: a success settles no connection that an outage has cut", forwardFolder + "outcome.go", " || c.guard.WasCut()", "",
			egress + "/forward -run=TestJobSuccess_SettlesNoIdleConnection"},
		{"a connection of an earlier leadership is checked", writers, isOlder, "c.openedUnder == nil",
			inheritedTest + "OfAnEarlierLeadership"},
		{"a connection of a standby is checked", writers, isOlder, "c.openedUnder != nil && " + isOlder,
			inheritedTest + "OfAStandby"},
		{"I5: a port is covered before the last search", "sidecar/internal/process/portguard/guard.go", "g.updateRuns()\n\treturn g.searchOnce", "return g.searchOnce",
			"./sidecar/internal/process/portguard -run=TestSearch_FindsAJob"},
	}
}
