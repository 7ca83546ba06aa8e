package mutants_test

const (
	inMemory    = "./authority/inmemory"
	sitesFolder = "authority/internal/sites/"
)

func inMemoryTest(name string) string { return inMemory + " -run=" + name }

// departureRules decide when a domain may leave a site, and what ends there.
func departureRules() []mutant {
	return []mutant{
		{"S7: the last check of a handover finds closed scopes", sitesFolder + "maintenance.go", "s.closedScopeObstacles, ", "", story("sites-scope-closes-in-a-handover")},
		{"S3: the keeps of a lost domain end", "shared/lease/domain.go", "d.Exit != domain.ExitDue || l.State == Draining:", "d.Exit != domain.ExitDue || l.State == Draining || l.IsKeep():", story("sites-old-owner-has-a-keep")},
		{"S16: an owner that has missed another one yields first", "shared/rules/domain/learn.go", "isNewer && !tookOver", "isNewer && !tookOver && false", story("sites-way-back-ends-a-keep")},
		{"S7: a handover waits after a data loss", sitesFolder + "maintenance.go", "s.dataLossObstacles, ", "", inMemoryTest("TestS7_AHandoverWaitsForWhatNodesReport")},
		{"S16: a handover waits for running keys", sitesFolder + "obstacles.go", "} else if running {", "} else if false {", inMemoryTest("TestS16_KeysMoveWithTheirTenant")},
		{"S16: a join drops nothing", sitesFolder + "transfer.go", ", s.anyReservationObstacles, s.ordinalObstacles, s.keptKeyObstacles)", ")", inMemoryTest("TestS16_AJoinIsRefused")},
		{"a handover compares the limits of nodes", sitesFolder + "survey.go", "if theirs.Grants != nil {", "if false {", inMemoryTest("TestOtherLimitsOfNodes")},
	}
}

// arrivalRules decide what a site has when it becomes the owner.
func arrivalRules() []mutant {
	return []mutant{
		{"S15: an owner is later than every move of the site that confirms it", "shared/rules/domain/learn.go", "r.Last.Generation = max(r.Last.Generation, c.Last.Generation)", "", "./shared/rules/domain -run=TestS15_AnOwnerIsLater"},
		{"S16: a handover before the join carries state", "shared/rules/domain/learn.go", " || r.Unfetched && r.Partner(s.Site) == from", "", inMemoryTest("TestS16_AHandoverBeforeTheJoin")},
		{"S16: an owner lists what it lifts after a lost import", sitesFolder + "transfer.go", "if c.isImported() || c.From != t.from {", "if true {", story("sites-failover-loses-the-import")},
		{"S16: a restored owner waits for that mark", sitesFolder + "transfer.go", "append(waiting, confirmed...)", "waiting", inMemoryTest("TestS16_ARestoredOwnerWaits")},
		{"S8: no takeover from a site that may not have joined", sitesFolder + "takeover.go", "if sendsHistories {", "if sendsHistories && false {", story("sites-take-over-before-the-join")},
		{"S16: a domain comes only with its whole copy", sitesFolder + "transfer.go", " || c.Final != t.gains[p].Nonce", "", inMemoryTest("TestS16_ManyKeys")},
		{"S16: a takeover imports the copy", sitesFolder + "transfer.go", "if !dryRun {", "if false {", inMemoryTest("TestS16_ATakeoverHasWhat")},
		{"S16: a copy is imported once", sitesFolder + "transfer.go", "if !c.isImported() {", "if true {", inMemoryTest("TestS16_ASiteThatTakesBack")},
		{"S16: a freeze that the other site never knew stays", sitesFolder + "transfer.go", "return !lifted[part] })", "return false && !lifted[part] })", inMemoryTest("TestS16_TheWayBackMerges")},
		{"S16: a copied ordinal only rises", "shared/lease/domain.go", "return own.Merge(*p.OrdinalState)", "return *p.OrdinalState", inMemoryTest("TestS16_TheWayBackMerges")},
		{"S16: an ordinal that an older release has copied only rises", "shared/lease/domain.go", " && !p.RaiseOnly:", ":", rules + " -run=TestUnpack_Lowers"},
		{"S16: only the present owner's lowering counts", sitesFolder + "copysend.go", " && ch.LoweredAt >= own.OwnedAt", "", inMemoryTest("TestS16_AnOldLowering")},
		{"S16: a slow replica replaces no newer copy", sitesFolder + "copyreceive.go", "c.Version == u.Version { //", "true { //", inMemoryTest("TestS16_OfTwoReplicas")},
		{"S16: a domain that is split off keeps its copy", sitesFolder + "copies.go", "all.Domains[inner]; !ok {", "all.Domains[inner]; !ok && false {", inMemoryTest("TestS16_ADomainThatIsSplitOff")},
		{"I7: a success that a site has missed stays", "shared/idempotency/import.go", "if earlier.State == Succeeded &&", "if false &&", inMemoryTest("TestS16_TheWayBackMerges")},
	}
}
