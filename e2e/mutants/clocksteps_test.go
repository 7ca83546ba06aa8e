package mutants_test

// clockStepRules keep a step of the store's clock that only one replica sees from making two owners, and a
// wrong clock from ending a freeze or a reservation early.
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
		{"a clock that is ahead ends no freeze", dir + "engine.go", "Doubt:      e.ClockDoubt(l.Now),", "", storyBreaks("clock-step-ends-no-freeze", "acknowledged")},
		{"a clock that is behind shortens no freeze", "shared/lease/reservation.go", "countsFrom = f.Doubt.Latest(f.Stamp())", "countsFrom = f.Stamp()", storyBreaks("clock-behind-shortens-no-freeze", "acknowledged")},
		{"a clock that is ahead ends no reservation", "shared/rules/reservation/doubt.go", "InEffect(r, c.Doubt.Earliest(now))", "InEffect(r, now)", storyBreaks("clock-step-ends-no-reservation", "acknowledged")},
		{"a clock that is ahead ends no lease at its limit", "shared/lease/settle.go", "return l.MaxUntil.Sub(earliest)", "return l.MaxUntil.Sub(f.Now)", rules + " -run=TestDoubt"},
		{"a clock that was slightly ahead shortens no keep", "shared/lease/settle.go", "> reservation.ClockTolerance", "> 0 * reservation.ClockTolerance", storyBreaks("keep-of-a-clock-that-is-a-second-ahead", "keep")},
		{"a step of both clocks is doubted", dir + "storeclock/reference.go", "others = append(others, r.now(at))", "", storeClock},
	}
}
