package mutants_test

import "testing"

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
		{"a shared request waits at the limit", rule, "return holders >= maxSharedHolders", "return holders > maxSharedHolders", unit + "WaitsAtTheLimit"},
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
		{"shared requests do not deadlock each other", "shared/waitqueue/deadlock.go", "if w.Options.Shared && ", "if false && ", "./shared/waitqueue -run=TestRing_Shared"},
		{"a shared lease has no token", grant, "case l.Units() == 0, l.IsShared():", "case l.Units() == 0:", storyBreaks(turns, "shared")},
		{"no ordinary run uses a shared lease", sharing, "case isUpgrade:", "case isUpgrade && false:", storyBreaks(nested, "I1")},
		{"an ordinary lease serves a shared run", sharing, "want.Later.Shared = has.Later.Shared", "", storyBreaks(nested, "expect")},
		{"a restart keeps a lease shared", "sidecar/node/restart.go", "c.IsSharedMode,", "false,", storyBreaks(nested, "expect")},
		{"no connection outlives a shared lease", "sidecar/internal/egress/outagepolicy.go", "t.Grant.Shared || ", "", egress + " -run=TestAllowsHeldConnection_"},
	}
}

func TestEveryMutantOfSharedLeasesIsKilled(t *testing.T) {
	build(t, sharedGuards()).killAll(t, sharedGuards())
}
