package mutants_test

// restrictionRules keep what forbids through a data loss and a takeover.
func restrictionRules() []mutant {
	const (
		dir   = "authority/internal/engine/"
		merge = dir + "restriction/merge.go"
		pure  = engine + "/restriction -run="
	)
	return []mutant{
		{"what forbids survives a data loss", dir + "restrictionmerge.go", "append(k.known.List(), q.adopted...)", "nil", storyBreaks("restore-keeps-a-freeze-and-a-lift", "acknowledged")},
		{"a revocation survives a data loss", dir + "restrictionmerge.go", "return k.mergeNode(ctx, *f.Node, stored.Nodes)", "return nil, nil", storyBreaks("restore-keeps-a-revocation", "acknowledged")},
		{"a restart keeps the restrictions", dir + "restrictions.go", "k.known.Put(r.Fact)", "", storyBreaks("restore-keeps-a-revocation", "acknowledged")},
		{"a readmission survives a data loss", dir + "restriction/node.go", ", slices.ContainsFunc(n.Supersedes, row.ChangedAt.Equal):", ":", storyBreaks("restore-keeps-a-readmission", "expect")},
		{"a lift survives a data loss", merge, "case r.State == reservation.Expired,", "case !r.State.Alive(),", storyBreaks("restore-keeps-a-freeze-and-a-lift", "acknowledged")},
		{"FC-38: an ordinal survives a data loss", merge, "before.Merge(known)", "before", storyBreaks("restore-keeps-an-ordinal-of-a-dead-node", "acknowledged")},
		{"I6: a block survives a data loss", merge, "return m.mergeBlock(*f.Block, s.Lease)", "", storyBreaks("restore-keeps-a-block-of-an-unknown-node", "acknowledged")},
		{"I6: the session of a new node survives a failover", merge, "return m.mergeSession(*f.Session)", "", storyBreaks("failover-keeps-a-new-node", "I6")},
		{"nobody waits for a session that has left nothing", dir + "restriction/session.go", " || s.NothingLeft {", " {", storyBreaks("failover-loses-a-closed-session", "expect")},
		{"FC-82: a quarantine survives a data loss", merge, "return m.mergeQuarantine(*f.Quarantine, s.Quarantined)", "", storyBreaks("restore-keeps-a-quarantine", "acknowledged")},
		{"I6: a takeover keeps a block", sitesFolder + "transfer.go", "t.from, closed, now)", "t.from, nil, now)", storyBreaks("sites-take-over-keeps-a-block", "I6")},
		{"a readmission undoes only what it has seen", dir + "restriction/node.go", "case n.State == store.NodeAdmitted && row.State != store.NodeAdmitted:", "case false:", pure + "TestMergeNode"},
		{"a later generation shows no repair", merge, " && rec.Epoch.Generation() == q.Epoch.Generation()", "", pure + "TestMerge_OnlyAnEpoch"},
		{"a check-in with a problem keeps the restrictions", dir + "recovery/checkin.go", "keepRestrictions(in.Commits)", "nil", engine + " -run=TestMerge_TakesWhatAReplica"},
		{"a refresh believes no older copy", dir + "restrictions.go", "err := k.engine.Renew(ctx); err != nil", "err := ctx.Err(); err != nil", engine + " -run=TestRefresh_ForgetsNothing"},
		{"a repeated revocation notices a restore", dir + "recovery/nodes.go", " || c.To != store.NodeAdmitted", "", storyBreaks("revocation-before-a-restore-is-noticed", "acknowledged")},
		{"a repeated revocation has a time of its own", dir + "revocations.go", "if recovery.NeedsWrite(c) {", "if err := k.checkHistoryUnchanged(ctx, g); err != nil {\n\t\treturn err\n\t}\n\tif c.From != c.To {", storyBreaks("revocation-between-two-merges", "acknowledged")},
		{"a new revocation notices a failover", dir + "revocations.go", "if c.To != store.NodeAdmitted {", "if false {", storyBreaks("revocation-before-a-failover-is-noticed", "acknowledged")},
		{"a failover replays a repeated revocation", dir + "recovery/nodes.go", "NeedsWrite(d.NodeChange)", "d.From != d.To", engine + " -run=TestMerge_ALateReadmission"},
		{"a check-in follows the join tokens", dir + "failover.go", "_, err := e.restrictions.mergeJoinTokens(ctx); err != nil", "err := ctx.Err(); err != nil", engine + " -run=TestJoinToken_SurvivesAFailover"},
		{"a join token is merged before its use", dir + "revocations.go", "k.findJoinToken(hash); known != nil", "k.findJoinToken(hash); false", engine + " -run=TestJoinToken_IsRefusedBefore"},
		{"a join token without a row is revoked", dir + "restriction/jointoken.go", "append(tokens, t.Revoke())", "append(tokens, *t)", engine + " -run=TestJoinToken_IsMergedAfter"},
	}
}
