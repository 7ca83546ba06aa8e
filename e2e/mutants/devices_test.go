package mutants_test

// deviceRules keep requests for any device in order, and away from devices that they may not have.
func deviceRules() []mutant {
	const (
		decide  = "authority/internal/engine/decide/"
		line    = "authority/internal/fleet/inventory/queue.go"
		passing = "authority/internal/fleet/inventory/passing.go"
		lab     = "./authority/inmemory -run=Device|ByLabel"
		reloads = "./authority/inmemory -run=TestReplicasWithDifferentInventories"
	)
	return []mutant{
		{"a request for a device overtakes none that was not loaded", decide + "devicequeue.go", "case isLocked && isInOrder &&", "case isLocked && (isInOrder || true) &&", "./authority/internal/engine/decide -run=TestANewRequestTakesNoDevice"},
		{"a refusal does not rely on the free list", decide + "devicequeue.go", "if !s.canDecideExactly(queue, involved) {", "if false {", lab},
		{"I9: a freed device is offered beyond the head of the queue", decide + "devicequeue.go", "if !isWhole {", "if false {", lab},
		{"a request by label overtakes none by name", decide + "devicesetaside.go", "first != nil && isEarlierKey", "false && isEarlierKey", lab},
		{"a job for several devices keeps the free ones", decide + "devicequeue.go", "line.Add(w, choice)", "", story("devices-in-order")},
		{"no device is set aside for a job that is second in line", line, "if l.canStartNext(w, free, lacking) {", "if true {", story("devices-behind-one-instrument")},
		{"no device is set aside during an outage", decide + "devicequeue.go", "s.parkDuringOutage(f, w)", "w.Unpark()", "./authority/inmemory -run=TestSetAside"},
		{"an outdated free list gives no kept device away", decide + "devicequeue.go", "s.listUncheckedDevices(passed, choice)", "s.listUncheckedDevices(passed[:0], choice)", "./authority/inmemory -run=TestSetAside"},
		{"a job keeps the device that returns from an outage", decide + "devicequeue.go", "return s.unparkAfterOutage(f, w)", "return w", "./authority/inmemory -run=TestSetAside"},
		{"a nested job passes a job for several devices", line, "!isSetAside || w.Nested", "!isSetAside", "./authority/inmemory -run=TestKeptDevice"},
		{"a process passes a job that waits for its device", line, "return l.mayPass(w, first)", "return false && l.mayPass(w, first)", story("devices-program-passes")},
		{"two acquires of a CI job are one process", "sidecar/ownership/job.go", "return j.Root()", "return j", story("devices-ci-job-with-two-lineages")},
		{"a session is no CI job", "sidecar/ownership/job.go", "if strings.HasPrefix(string(j), sessionPrefix) {", "if false {", story("devices-script-with-two-lineages")},
		{"the jobs of a runner are not one process", "sidecar/node/helddevices.go", " && own != other", " && false", "./e2e/sim -run=TestJobForTwoBoards/GitLab_jobs/10m"},
		{"a process passes no job that waits for another one", passing, " && l.isCovered(d, claims)", "", "./authority/inmemory -run=TestPassing_NeedsADevice"},
		{"a process without a device passes no job", line, "return l.mayPass(w, first)", "return true || l.mayPass(w, first)", "./authority/inmemory -run=TestKeptDevice"},
		{"a process passes a job that waits for it through another", passing, "if !isFollowed[other.ID] && l.holdsAny(", "if false && l.holdsAny(", "./authority/inmemory -run=TestKeptDevice"},
		{"a device that was taken gives no right to pass", passing, " && !wasTaken", " && (true || wasTaken)", "./authority/inmemory -run=TestPassing_EndsForThreads"},
		{"a random job starves beside no threads", passing, " && !wasTaken", " && (true || wasTaken)", "./authority/inmemory -run=TestSetAside_StarvesNoJob"},
		{"a stall ends", passing, "return isStallOver || ", "return isStallOver && false || ", "./authority/inmemory -run=TestPassing_EndsEachStall"},
		{"a device that has outlasted a stall counts", passing, " || hasOutlastedStall", " || hasOutlastedStall && false", "./authority/inmemory -run=TestPassing_StallsASession"},
		{"only a pass that needs it ends a stall", passing, "endsStall := needsStall && ", "endsStall := (needsStall || isTaken) && ", "./authority/inmemory -run=TestPassing_EndsAStallWhile"},
		{"each stall is longer", passing, "p.Stalls++", "", "./authority/inmemory -run=TestPassing_EndsEachStall"},
		{"the end of a stall is due", decide + "devicepassing.go", "s.tx.scheduleQueueCheck(w.ScopeRequests[0].Scope, inventory.FindEndOfStall(waiter))", "", "./authority/inmemory -run=TestPassing_EndsEachStall"},
		{"parallel jobs of one lineage are no deadlock", "shared/rules/waitqueue/deadlock.go", " || slices.ContainsFunc(g.byScope[d], w.IsPeerOf)", "", story("devices-one-pipeline")},
		{"FC-107: a request for any device can be part of a cycle", "shared/rules/waitqueue/deadlock.go", "w.AsksForDevices() && g.blockingDevice != nil", "false", story("devices-deadlock")},
		{"I9: a lost follow-up leaves its device due", decide + "queue.go", "appendMissing(queued, s.devices.listDueDevices()...)", "queued", lab},
		{"a change that may concern other waiters gets a recheck", decide + "devicerecheck.go", "if s.leavesWaitersInDoubt(f, queue, waiting) {", "if false {", lab},
		{"a device waits for its former name", decide + "devicelisting.go", "if mayBeInUse && alias.Withholds(", "if mayBeInUse && false && alias.Withholds(", reloads},
		{"a reset gets the labels of the use before it", decide + "devicelisting.go", "return rec.Listing", `return ""`, reloads},
		{"a replica notices a grant under another inventory", decide + "devicelocks.go", " && survey.Version == stored {", " {", reloads},
	}
}
