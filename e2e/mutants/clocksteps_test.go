package mutants_test

// clockStepRules keep a step of the store's clock that only one replica sees from making two owners.
func clockStepRules() []mutant {
	const (
		dir       = "authority/internal/engine/"
		missed    = engine + " -run=TestFC24_AStepThatOneReplicaMisses"
		uncounted = engine + " -run=TestFC24_AStepBackThatIsNotCounted"
	)
	return []mutant{
		{"a replica pauses for a step that another has counted", dir + "storetime.go", "if count == h.steps.count {", "if true {", storyBreaks("clock-step-that-one-replica-misses", "I5")},
		{"a step is counted before a transaction writes", dir + "history.go", "h.watch.Pause(at), e.checkClockStepsStoredLocked()", "h.watch.Pause(at), nil", missed + "/grant"},
		{"a step is counted before a heartbeat gets its response", dir + "heartbeat.go", "return got, e.storeClockStep(ctx)", "return got, nil", missed + "/heartbeat"},
		{"a step is counted before the next heartbeat", dir + "storetime.go", "return earliest, e.storeClockStep(ctx)", "return earliest, nil", uncounted},
		{"no heartbeat is stored by a clock that was set back", dir + "heartbeat.go", "beats[i].NotBefore = notBefore", "beats[i].NotBefore = notBefore.AddDate(-1, 0, 0)", uncounted},
	}
}
