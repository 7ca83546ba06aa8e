package mutants_test

// unseenScopeRules keep a scope closed that only the lost part of a history has granted.
func unseenScopeRules() []mutant {
	const unseen, sweeper = "shared/lease/datalossstate.go", "authority/internal/replica/sweeper/"
	return []mutant{
		{"I6: an unseen scope waits for the nodes", "authority/internal/engine/decide/decider.go", "st.closeUnseenScopes(f)", "", storyBreaks("restore-and-unseen-scope", "I6")},
		{"I6: a tenant is awaited while one of its nodes is", sweeper + "unseen.go", "tenants = append(tenants, w.Tenants...)", "_ = w", storyBreaks("restore-and-unseen-scope", "I6")},
		{"an unseen scope opens without an operator", sweeper + "reports.go", "c.narrowDataLoss(ctx, loss), ", "", storyBreaks("restore-and-new-scope", "expect")},
		{"reports count after the clock was set back", sweeper + "unseen.go", "next.ReportsFrom = now.Truncate(time.Microsecond)", "_ = time.Second", storyBreaks("restore-and-a-clock-that-is-set-back", "expect")},
		{"an unseen scope stays open after an operator has opened it", unseen, " || !f.predatesDataLoss(r)", "", rules + " -run=TestCloseUnseen"},
		{"I6: no report opens a scope after the loss of the marker", "shared/lease/dataloss.go", "if f.AwaitsOperator(c.Scope) {", "if false {", rules + " -run=TestAwaitsOperator"},
		{"I6: no node opens a scope after the loss of the marker", unseen, "r.State != Blocked || !f.AwaitsOperator(r)", "true", rules + " -run=TestAwaitsOperator"},
		{"I6: a receipt keeps a scope from reopening by earlier reports", "shared/lease/dataloss.go", "c.Scope.Epoch != rec.Epoch", "false", rules + " -run=TestReopenAfterCut"},
		{"I6: a receipt closes a scope whose domain a restore has lost", "shared/lease/dataloss.go", " && !f.isAheadOfDomain(rec)", "", storyBreaks("sites-restore-forgets-a-handover", "I6")},
		{"I6: a restored site opens no scope of a domain that it may own", "shared/lease/domain.go", "f.DataLoss.Awaits(c.Scope.Scope.Tenant()) || ", "", rules + " -run=TestVacate"},
		{"a scope of another site opens after the reports", sweeper + "reports.go", ", c.vacateScopesOfOtherSites(ctx, closed)", "", storyBreaks("sites-restore-of-a-former-owner", "I9")},
		{"a short loss outlives its replica", "authority/store/replicas.go", "d.StoredUntil = inc.StoredUntil", "", storyBreaks("reports-after-a-restart-of-every-replica", "expect")},
		{"I6: a merge closes a scope whose domain a restore has lost", "authority/internal/engine/restriction/merge.go", " && e.Generation() <= m.Facts.GenerationOf(rec.Scope)", "", storyBreaks("sites-merged-block-in-a-lost-domain", "I6")},
		{"S16: a freeze that a data loss has dropped was not lifted", sitesFolder + "copysend.go", " && !l.hasLostData", "", storyBreaks("sites-lost-freeze-is-not-lifted", "acknowledged")},
		{"S16: a copy that starts anew learns what was lifted", sitesFolder + "copysend.go", "ContainsFunc(cursors, startsAnew) {", "ContainsFunc(cursors, startsAnew) && false {", storyBreaks("sites-lift-after-a-data-loss", "acknowledged")},
		{"S7: a handover waits for the nodes of unseen scopes", sitesFolder + "obstacles.go", "if hasScopesOfTenant(m, p, tenant) {", "if false {", inMemoryTest("TestS7_AHandoverWaitsForTheNodes")},
		{"I9: no pause keeps the request of a node that has rebooted", "authority/internal/coordinator/nodes/register.go", "History().Pause == 0", "History().Pause >= 0", storyBreaks("failover-and-a-node-that-reboots", "I9")},
	}
}

// restoreRules keep scopes closed after a restore, although it rewrites no idle one.
func restoreRules() []mutant {
	const contract, unseen = "authority/store/replicas.go", "shared/lease/datalossstate.go"
	return []mutant{
		{"I6: a restore needs an operator", contract, "isRestore := !st.Failover", "isRestore := false", storyBreaks("restore-forgets-a-new-node", "I6")},
		{"I6: a timeline that lacks more than a log has is a restore", "authority/internal/engine/recovery/checkin.go", "return w.Log.reachesBackTo(own.Commits)", "return own.Commits >= 0", storyBreaks("failover-that-loses-too-much", "expect")},
		{"I6: an idle scope closes at its first use", unseen, " || r.Epoch.Generation() < first", " && first >= 0", storyBreaks("restore-and-idle-scope", "I6")},
		{"I6: an idle scope closes in a domain that is ahead", contract, "d.Generation = max(d.Generation, row.Generation+1)", "_ = row", inMemoryTest("TestRestore_ClosesTheIdleScopesOfASite")},
		{"FC-99: a change makes up for a skipped renewal", "authority/store/sqlite/renew.go", "if !s.renewals.isOwed() {", "if true {", "./authority/store/sqlite -run=TestFC99_ACopyFromAnIdleTime"},
		{"I6: no tenant is freed during the pause", "authority/internal/replica/sweeper/unseen.go", " || c.cfg.Engine.History().MayLackLeases", "", inMemoryTest("TestRestore_WaitsForANodeThatConnects")},
	}
}

// loweringRules keep a lowered ordinal from coming back.
func loweringRules() []mutant {
	const state = "shared/lease/ordinal.go"
	return []mutant{
		{"FC-38: a lowered ordinal does not come back", "shared/lease/result.go", " && !rec.Lowering.TakesBack(r.Epoch)", "", storyBreaks("restore-keeps-a-lowered-ordinal", "acknowledged")},
		{"FC-38: a lowering moves with its domain", "shared/lease/domain.go", "rec := c.Scope.WithOrdinalState(after)", "rec := c.Scope.WithOrdinalState(OrdinalState{Ordinal: after.Ordinal, Lowering: Lowering{Count: 1}})", storyBreaks("sites-lowered-ordinal-returns", "acknowledged")},
		{"FC-38: a lowered ordinal is no success of a holder", state, "for at > 0 && !lowering.TakesBack(at) {", "for false {", rules + " -run=TestUnpack_TakesALowered"},
		{"FC-38: the ordinal in a check-in is no success of a holder", "authority/internal/engine/recovery/legacytrailer.go", "r.OrdinalEpoch = later.OrdinalEpochs[position]", "", storyBreaks("lowered-ordinal-and-a-check-in", "acknowledged")},
		{"FC-38: the success of a holder outlives a lowering", state, "lowering = lowering.withHolder(l)", "_ = l", rules + " -run=TestLowerOrdinal"},
		{"FC-38: a lowering takes back no later success", state, "lacksLowering && s.Lowering.TakesBack(other.Epoch)", "lacksLowering", rules + " -run=TestOrdinalState"},
		{"FC-38: the lowering of an older release counts", "authority/internal/coordinator/nodes/legacy.go", "if len(held) == 0 {", "if len(held) < 0 {", inMemoryTest("TestFC38_ALoweringThatOnly")},
		{"FC-38: a replay keeps a lowering", "authority/internal/engine/recovery/replay.go", "s.scopes.putAll(ch.Scopes, ",
			"s.scopes.putAll(mapCopies(ch.Scopes, func(r *lease.Record) { r.Lowering = lease.Lowering{} }), ", engine + "/recovery -run=TestReplay_KeepsALowering"},
	}
}

// startedOrdinalRules keep an older build from following a newer one that has not succeeded.
func startedOrdinalRules() []mutant {
	const (
		state = "shared/lease/ordinal.go"
		unit  = rules + " -run=TestStartedOrdinal_"
	)
	return []mutant{
		{"FC-38: a grant starts its ordinal", "shared/lease/acquire.go", "new(rec.withGrant(l))", "&rec", storyBreaks("older-build-follows-a-failed-one", "acknowledged")},
		{"FC-38: a started ordinal refuses a lower one", state, "r.Ordinal < rec.HighestOrdinal() &&", "r.Ordinal < rec.Ordinal &&", unit + "Refuses"},
		{"FC-38: the highest success may run again", state, "repeatsSuccess := r.Ordinal == rec.Ordinal", "repeatsSuccess := false", unit + "Rises"},
		{"FC-38: a check starts no ordinal", state, " && l.Purpose == Work && ", " && ", unit + "Rises"},
		{"FC-38: a started ordinal does not fall", state, "if isHigher && !isTakenBack {", "if (isHigher || true) && !isTakenBack {", unit + "Rises"},
		{"FC-38: a started ordinal can be lowered", state, " || r.From == rec.Started.Ordinal", "", unit + "IsTakenBack"},
		{"FC-38: a lowering raises no success", state, "min(rec.Ordinal, r.To)", "r.To", unit + "IsTakenBack"},
		{"FC-38: a lowering takes back the grant of a holder", state, "isTakenBack := other.Epoch <= l.Epoch", "isTakenBack := l.TakesBack(other.Epoch)", unit + "Merges"},
		{"FC-38: a merge keeps a started ordinal", state, "s.Started = s.Started.orHigher(other.Started, s.Lowering)", "", unit + "Merges"},
		{"FC-38: a reclaim starts the ordinal again", "shared/lease/reclaim.go", "before.withGrant(held)", "before", storyBreaks("reclaim-restores-a-started-ordinal", "acknowledged")},
		{"FC-38: a replica keeps a started ordinal", "authority/internal/engine/restriction/set.go", " && known.State.Started == state.Started", "", storyBreaks("restore-keeps-a-started-ordinal", "acknowledged")},
		{"FC-38: a check-in has the started ordinal", "authority/internal/engine/recovery/legacytrailer.go", "r.Started = later.StartedOrdinals[position]", "", engine + "/recovery -run=TestTrailer_CarriesTheStarted"},
		{"FC-38: a started ordinal moves with its domain", "authority/store/memory/sites.go", " || before.Started != rec.Started", "", storyBreaks("sites-started-ordinal-moves", "acknowledged")},
	}
}

// replayedRowRules have a kind of row each that a recovery writes again.
func replayedRowRules() []mutant {
	const replay = "authority/internal/engine/recovery/replay.go"
	return []mutant{
		{"I7: a replay writes keys", replay, "Keys:         s.keys.rows,", "", storyBreaks("failover-replays-a-key", "acknowledged")},
		// Nodes report their effects again, so no history shows the harm.
		{"I6: a replay writes evidence", replay, "s.applyEvidence(ch.Evidence)", "", engine + "/recovery -run=TestReplay_WritesKeysAndEvidence"},
	}
}
