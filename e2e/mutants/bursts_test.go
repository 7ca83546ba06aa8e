package mutants_test

// burstGuards keep the shortcuts for a burst of grants from changing a decision.
func burstGuards() []mutant {
	const (
		index   = "shared/lease/holderindex.go"
		decider = "authority/internal/engine/decide/"

		sameAnswers = "./shared/lease -run=TestHolderIndex_|TestIndexHolders_"
		sameBatches = "./authority/internal/engine/decide -run=TestHolderIndex_"
		limit       = "./authority/internal/engine/decide -run=TestServe_"
		setLimit    = "./authority/internal/engine/decide -run=TestSetLimit_"
		devices     = "./authority/internal/engine/decide -run=TestDevices_|TestBursts_"
	)
	return []mutant{
		{"a hidden lease keeps its slot", index, "return from + sort.Search(", "return from + 0*sort.Search(", sameAnswers},
		{"hidden leases count against the capacity", "shared/lease/acquire.go", "len(used) + len(c.hidden.listSlots())", "len(used)", sameAnswers},
		{"hidden leases count against the shared limit", "shared/lease/sharedlease.go", "holders += len(c.hidden.slots)", "", sameAnswers},
		{"hidden leases count against a reservation", "shared/lease/reservation.go", "reservation.Lease{Units: units, MaxUntil: until}", "reservation.Lease{Units: 0 * units, MaxUntil: until}", sameBatches},
		{"only a settled scope has an index", index, " && f.Settle(p, c).isEmpty()", "", sameAnswers},
		{"the end of an index checks all slots", index, "return all, validateHolders(Case{Scope: rec, Leases: all})", "return all, nil", sameAnswers},
		{"a short case shows the leases of the lineage", index, "positions = append(positions, x.byLineage[whole]...)", "_ = whole", sameBatches},
		{"a short case shows enough leases in their grace", index, "wanted += other.Units", "_ = other", sameAnswers},
		{"the end of a session ends each index", decider + "state.go", "s.finishAllIndexes()", "", sameBatches},
		{"a change of the whole case ends its index", decider + "holderindex.go", "s.finishIndex(sc)\n\t\tif changesLeases {", "if changesLeases {", sameBatches},
		{"a keep is decided on all leases", decider + "keep.go", "release.onlyLease = \"\"", "", sameBatches},
		{"a full transaction requests a follow-up", decider + "grant.go", "return s.leaveToFollowUp(w)", "return waitqueue.Stays", limit},
		{"nobody passes a waiter that is left to a follow-up", decider + "waiting.go", "s.queues.undecided[w.ID] = true", "", limit},
		{"a full transaction still serves other scopes", decider + "grant.go", "return slices.ContainsFunc(w.Scopes(), s.hasGranted)", "return true", limit},
		{"a transaction checks only the first sets", decider + "waiting.go", "s.queues.postponed[w.ID] = true", "", limit},
		{"a postponed set is parked by a follow-up", decider + "waiting.go", `if hasChanged && w.Parked == "" {`, "if hasChanged && false {", limit},
		{"holders count against the limit of a set", decider + "submit.go", "s.countLeases(a.Scope)+waiters", "waiters", setLimit},
		{"an ordinary set counts only the slots of its scopes", decider + "submit.go", "atOnce = min(atOnce, s.policyOf(a.Scope).Slots())", "", setLimit},
		{"an index does not count ended leases", index, "delete(x.byID, l.ID)", "", setLimit},
		{"a granted device leaves the offer", decider + "deviceoffer.go", "offer.isTaken[d] = !s.mayHaveRoom(f, d)\n\t}\n\tif isCurrent", "_ = d\n\t}\n\tif isCurrent", devices},
	}
}
