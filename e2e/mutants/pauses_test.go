package mutants_test

import "testing"

// pauseGuards keep a machine that a hypervisor has paused from writing after its successor (DESIGN 4.5).
func pauseGuards() []mutant {
	const (
		alarms   = "sidecar/node/alarms.go"
		trust    = "sidecar/node/trust.go"
		witness  = "sidecar/internal/witness/"
		readings = "./sidecar/internal/witness -run="
		stalls   = "./sidecar/gate -run=TestCheck_WaitsDuringAStall"
		wakes    = "paused-machine-wakes-after-its-successor"
	)
	return []mutant{
		{"pause: an alarm reaches the node", "sidecar/node/node.go", "n.alarms.onAlarm(missed)", "", storyBreaks("paused-machine-reads-an-old-renewal", "I4")},
		{"pause: an alarm closes the gate", "sidecar/gate/gate.go", "if t.MayBePaused {", "if false {", storyBreaks(wakes, "I5")},
		{"pause: an alarm holds back open connections", "sidecar/gate/verdict.go", "return t.MayBePaused || ", "return ", storyBreaks(wakes, "I5")},
		{"pause: each check reads the clock", "sidecar/gate/witness.go", "g.witness.Compare()", "false", storyBreaks(wakes, "I5")},
		{"pause: the gate does not wait for the keeper", "sidecar/gate/witness.go", "trust.MayBePaused = true", "", storyBreaks(wakes, "I5")},
		{"pause: an older renewal clears no alarm", alarms, "case p.message <= n.pending.raisedAt:", "case false:", storyBreaks("paused-machine-reads-an-old-renewal", "I4")},
		{"pause: a weaker set clears no alarm", alarms, "n.trust.ttlStart(p).Before(n.trust.confirmed)", "false", node + " -run=TestAlarm_OutlastsASet"},
		{"pause: one alarm overtakes one heartbeat", alarms, "if message <= n.pending.countedAt {", "if false {", node + " -run=TestAlarm_OutlastsHeartbeats"},
		{"pause: a gap needs a set", alarms, "hasHistoryToken || !n.pending.hadGap", "hasHistoryToken || true", node + " -run=TestAlarm_NeedsTheHistoryToken"},
		{"pause: a heartbeat closes no gap", alarms, "return isOverdue || n.pending.hadGap", "return isOverdue", node + " -run=TestAlarm_NeedsTheHistoryToken"},
		{"pause: the next process notices it", "sidecar/node/restart.go", "n.alarms.restoreAlarm(n.stored.Session)", "", storyBreaks("paused-machine-restarts-its-sidecar", "I5")},
		{"pause: a gap needs the same history token", "sidecar/node/suspension.go", "n.alarms.onHistoryChanged()", "", storyBreaks("paused-machine-and-a-forgotten-successor", "I5")},
		{"pause: a gap prevents a reclaim", trust, " || n.alarms.mayHaveGap()", "", node + " -run=TestAlarm_PreventsAReclaim"},
		{"pause: no work starts under an alarm", trust, " && !n.alarms.pending.isRaised", "", story("paused-machine-uses-no-delegation")},
		{"pause: a delegation needs the witness", alarms, "hasHolds || len(n.delegations.byID) > 0", "hasHolds", node + " -run=TestAlarm_SendsARequest"},
		{"pause: a steady clock counts again", alarms, "n.isIgnored = false", "", storyBreaks("witness-counts-again-after-a-steady-minute", "I5")},
		{"pause: the keeper reads the clock", "sidecar/keeper/loop.go", "k.cfg.Witness.Compare()", "", "./sidecar/internal/leader -run=TestElection_LeaderWithoutAGraceWrites"},
		{"pause: a reading must begin after its check", witness + "witness.go", "if hasEnded && !isNew {", "if false {", readings + "TestCompare_TrustsNo"},
		{"pause: a reading is reused only at the limit", witness + "budget.go", "debt <= burst || isTooOld", "isTooOld", readings + "TestCompare_Reuses"},
		{"pause: a reading is reused for 10 ms", witness + "budget.go", "reuseFactor, longestReuse)", "reuseFactor, 2*longestReuse)", readings + "TestCompare_Reuses"},
		{"pause: a stalled reading is no slow clock", witness + "budget.go", "b.untilSlow = stallMemory", "b.untilSlow = longestWait", readings + "TestCompare_MissesNo"},
		{"pause: an idle time makes no clock slow", witness + "budget.go", "min(idle, highestCost)", "idle", readings + "TestCompare_MissesNo"},
		{"pause: a stalled reading rules out none", witness + "witness.go", "if err == nil && r.isPrecise() {", "if err == nil {", readings + "TestAwaitReading_Finds"},
		{"pause: a write waits for a stalled reading", "sidecar/gate/witness.go", "p.outlastStall()", "", stalls},
		{"pause: an older heartbeat ends no stall", "sidecar/gate/witness.go", "since.Before(g.trust.Load().RenewedAt)", "g.trust.Load().RenewedAt != 0", stalls},
		{"pause: 2.2 s are always noticed", witness + "offset.go", "seen.floor-floor > tolerance", "seen.floor-ceiling > tolerance", readings + "TestOffset_Finds"},
		{"pause: a clock that was set back is followed", witness + "offset.go", "case seen.ceiling < floor:", "case false:", readings + "TestOffset_Finds"},
	}
}

// falseAlarmGuards keep an alarm from costing more than a round trip.
func falseAlarmGuards() []mutant {
	const (
		alarms    = "sidecar/node/alarms.go"
		egress    = "sidecar/internal/egress/"
		witness   = "sidecar/internal/witness/"
		readings  = "./sidecar/internal/witness -run="
		proxy     = "./sidecar/internal/egress/proxy -run="
		forwarder = "./sidecar/internal/egress/forward -run="
	)
	return []mutant{
		{"alarm: a write waits without a grace", "sidecar/gate/refusal.go", " || t.MayBePaused", "", proxy + "TestFalseAlarm_FailsNoWrite"},
		{"alarm: the head of a gRPC call waits", egress + "proxy/fencedconn.go", "cannotBeRepeated := f.waitsInPlace || ", "cannotBeRepeated := ", proxy + "TestFalseAlarm_FailsNoGRPC"},
		{"alarm: a waiting head is not sent", egress + "proxy/fencedconn.go", "return errHeadWaits", "return nil", proxy + "TestAlarm_KeepsTheHead"},
		{"alarm: a release waits for the last data", egress + "hangup.go", "if h.AwaitData(ctx) {\n\t\t\twaited = 0", "if false {\n\t\t\twaited = 0", "./sidecar/internal/egress -run=TestHangUp_RunsNoTimeout"},
		{"alarm: a connection waits for the heartbeat", egress + "permit.go", "if lease.Term().MayBePaused && ", "if false && ", forwarder + "TestAlarm_DelaysAConnection"},
		{"alarm: a release waits for a new connection", egress + "permit.go", "if c.IsOpenConnection {", "if false {", forwarder + "TestAlarm_DelaysAConnection"},
		{"alarm: it stalls no ssh session", egress + "forward/outcome.go", "return t.IsInOutage(", "return t.MayBePaused || t.IsInOutage(", forwarder + "TestAlarm_Stalls"},
		{"alarm: its outage stalls an ssh session", egress + "forward/outcome.go", "if !t.MayBePaused || ", "if true || ", forwarder + "TestAlarm_Stalls"},
		{"alarm: only a supervisor sees it", alarms, " && h.request.Binding.Supervised", "", node + " -run=TestAlarm_MovesNoDeadline"},
		{"alarm: an erratic clock is ignored", alarms, "if n.pending.overtaken < maxOvertaken {", "if true {", story("false-alarms-end-no-job")},
		{"alarm: the gate ignores an erratic clock", "sidecar/node/trust.go", "next.IgnoresWitness = n.alarms.isIgnored", "", story("false-alarms-end-no-job")},
		{"alarm: a slow reading is none", witness + "offset.go", "<= slowestReading }", "<= longestPause }", readings + "TestOffset_RaisesNo"},
		{"alarm: the waits of a write do not add up", witness + "budget.go", "longestWait-b.debt(now)", "longestWait", readings + "TestCompare_HardlyWaits"},
		{"alarm: a heartbeat ends a stall", "sidecar/gate/witness.go", "since.Before(g.trust.Load().RenewedAt)", "false", "./sidecar/gate -run=TestCheck_WaitsDuringAStall"},
		{"alarm: a transfer keeps its speed", witness + "witness.go", "w.budget.chargeReuse(now)", "", readings + "TestCompare_HardlySlows"},
		{"alarm: a slow clock is read less often", witness + "budget.go", " && debt <= overdraft", "", readings + "TestCompare_TakesATenth"},
	}
}

func TestEveryMutantOfPausedMachinesIsKilled(t *testing.T) {
	guards := append(pauseGuards(), falseAlarmGuards()...)
	build(t, guards).killAll(t, guards)
}
