package mutants_test

// sharedGuards keep shared leases apart from ordinary ones, and let them end without a trace.
func sharedGuards() []mutant {
	const (
		rule     = "shared/lease/sharedlease.go"
		acquire  = "shared/lease/acquire.go"
		sharing  = "sidecar/node/sharing.go"
		grant    = "sidecar/ownership/grant.go"
		unit     = rules + " -run=TestShared_"
		nodes    = "./authority/internal/coordinator/nodes -run=TestShared_"
		turns    = "shared-holders-take-turns-with-a-deployment"
		deadlock = "deadlock-through-a-deployment-that-waits-for-shared-holders"
		nested   = "runs-inside-a-shared-lease"
	)
	return []mutant{
		{"a shared request waits for an ordinary lease", rule, "if slices.ContainsFunc(c.Leases, Lease.hasOrdinarySlot) {", "if false {", unit},
		{"a shared request waits at the limit", rule, "return holders >= MaxSharedHolders", "return holders > MaxSharedHolders", unit + "WaitsAtTheLimit"},
		{"a capacity admits nobody beside a shared lease", acquire, "l.Exclusive || l.IsShared()", "l.Exclusive", unit + "NewCapacity"},
		{"shared leases run together", acquire, "r.Beside || r.isShared()", "r.Beside", unit + "HoldersRunTogether"},
		{"no change puts a shared lease beside an ordinary one", "shared/lease/validate.go", "if shared >= 0 && ordinary >= 0 {", "if shared >= 0 && ordinary >= 0 && false {", unit + "BesideAnOrdinary"},
		{"a lost shared grant ends its ordinary predecessor", "shared/lease/reclaim.go", "if l.IsShared() && other.hasOrdinarySlot() {", "if false {", unit + "LostGrantEnds"},
		{"a process of a shared lease blocks nothing", "shared/lease/settle.go", "if l.IsShared() {", "if false {", unit + "EndBlocksNothing"},
		{"a shared lease ends as under free", rule, "p.OnUncleanEnd = FreeAfter", "_ = p", nodes + "NodeLearns"},
		{"the end of a shared lease makes no reset due", rule, "p.ResetHook = NoResetHook", "", unit + "EndBlocksNothing"},
		{"a deadlock through a waiting deployment ends", "authority/internal/replica/sweeper/deadlock.go", "slices.Concat(waiting, between)", "slices.Concat(waiting, between[:0])", storyBreaks(deadlock, "expect")},
		{"a shared lease is not handed on", "authority/internal/engine/decide/swap.go", "if slices.ContainsFunc(s.leasesOf(s.scopeID(sc)), lease.Lease.IsShared) {", "if false {", nodes + "IsNotHandedOn"},
		{"a shared lease records no ordinal", acquire, "l.Ordinal = 0", "", unit + "RecordsNoOrdinal"},
		{"a shared lease runs no hook", "shared/lease/reset.go", " || l.IsShared() }", " }", unit + "RecordsNoOrdinal"},
		{"a shared lease takes no warning", "shared/lease/timedblock.go", " && !l.IsShared()", "", unit + "LeavesTheWarning"},
		{"a shared lease makes no keep", "shared/lease/keep.go", "case l.IsShared():", "case false:", nodes + "MakesNoKeep"},
		{"a shared request enters no reservation", "shared/lease/reservation.go", "if r.isShared() {", "if false {", unit + "IsRefusedByAClosed"},
		{"a shared request replaces nobody", "authority/internal/coordinator/nodes/acquire.go", "if r.Options.Shared && ", "if false && ", nodes + "ReplacesNobody"},
		{"shared requests do not deadlock each other", "shared/rules/waitqueue/deadlock.go", "if w.Options.Shared && ", "if false && ", "./shared/rules/waitqueue -run=TestRing_Shared"},
		{"a shared lease has no token", grant, "case l.Units() == 0, l.IsShared():", "case l.Units() == 0:", storyBreaks(turns, "shared")},
		{"no ordinary run uses a shared lease", sharing, "case isUpgrade:", "case isUpgrade && false:", storyBreaks(nested, "I1")},
		{"an ordinary lease serves a shared run", sharing, "want.Later.Shared = has.Later.Shared", "", storyBreaks(nested, "expect")},
		{"a restart keeps a lease shared", "sidecar/node/restart.go", "c.IsSharedMode,", "false,", storyBreaks(nested, "expect")},
		{"no connection outlives a shared lease", "sidecar/ownership/heldconnection.go", "t.Grant.Shared || ", "", ownership + " -run=TestAllowsHeldConnection_"},
	}
}

// sharedKeepGuards let a pipeline test beside its keep, and park the shared sets of others.
func sharedKeepGuards() []mutant {
	const (
		rule     = "shared/lease/sharedlease.go"
		decide   = "authority/internal/engine/decide/"
		search   = "shared/rules/waitqueue/deadlock.go"
		unit     = rules + " -run=TestShared_"
		nodes    = "./authority/internal/coordinator/nodes -run=TestShared_"
		ring     = "./shared/rules/waitqueue -run=TestRing_Shared"
		beside   = "tests-run-beside-their-keep"
		parked   = "shared-set-waits-for-a-keep"
		validate = unit + "OnlyItsOwn"
	)
	return []mutant{
		{"a keep admits only its own pipeline", rule, "l.KeptFor(other.Lineage)", "l.IsKeep()", validate},
		{"a keep admits only later leases", rule, " && other.Epoch > l.Epoch", "", validate},
		{"a keep must admit every shared lease", rule, "if slices.ContainsFunc(leases, isExcluded) {", "if slices.ContainsFunc(leases, isExcluded) && false {", validate},
		{"a shared lease beside its keep is valid", "shared/lease/validate.go", "leases = withoutAdmittingKeep(leases)", "", unit + "RunsBeside"},
		{"a lost shared grant is no rival of its keep", "shared/lease/reclaim.go", "if l.admitsShared(other) || other.admitsShared(l) {", "if false {", unit + "LostGrantIsNoRival"},
		{"only a request that demands a keep shares it", rule, " && isKept && !r.IfKept {", " && isKept && false {", unit + "IsRefusedWhere"},
		{"a shared lease does not continue its keep", "shared/lease/acquire.go", "case r.isShared(): //", "case false: //", storyBreaks(beside, "keep")},
		{"a shared lease promises no keep", "shared/lease/keep.go", "l.hasOrdinarySlot() && PartOf", "l.Units() > 0 && PartOf", unit + "OutlastsItsKeep"},
		{"the tests of a keep go first", decide + "keep.go", "return w.Continue(s.decider.Aging)", "return w", storyBreaks(beside, "order")},
		{"a keep parks a shared set", decide + "waiting.go", "parked = s.parkIfKept(parked)", "", storyBreaks(parked, "order")},
		{"a keep parks the next job of another keep", "shared/rules/waitqueue/keeps.go", " || w.Continues", "", nodes + "TestPassesTheNextJob"},
		{"a new keep parks the sets that wait", decide + "keep.go", "s.lockSetsToPark(release.Scope)", "", nodes + "NewKeepParks"},
		{"the end of a keep wakes a set", decide + "waiting.go", "return slices.ContainsFunc(settled.Leases, w.IsParkedByKeep)", "return true", storyBreaks(parked, "expect")},
		{"a set that a keep parks goes on waiting", "shared/rules/waitqueue/reopens.go", "[why].ReopensItself", "[why].ReopensItself && why != lease.ScopeKept", storyBreaks(parked, "expect")},
		{"a set that will be parked closes no cycle by its position", decide + "group.go", "s.parkIfKept(w))", "w)", nodes + "ParkedSetDeadlocks"},
		{"a parked set can deadlock with a keep", search, " && w.ParkedFor != lease.ScopeKept", "", ring},
		{"a test does not deadlock with its keep", search, "isOrdinary && !l.KeptFor(w.Lineage)", "isOrdinary", ring},
	}
}
