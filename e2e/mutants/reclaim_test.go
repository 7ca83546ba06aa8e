package mutants_test

// reclaimRules let jobs outlast a failover that a missing replica makes a data loss.
func reclaimRules() []mutant {
	const reclaims, lostGrant = "sidecar/node/losses.go", "shared/lease/reclaim.go"
	short := story("reclaim-after-a-short-failover")
	return []mutant{
		{"heartbeats go on during a recovery", "authority/internal/engine/heartbeat.go", "if !b.AcceptsProvisional ||", "if true ||", short},
		{"the nodes of a dead replica reconnect during a recovery", "authority/internal/coordinator/nodes/resume.go", "if !resumes ||", "if !resumes || true ||", short},
		{"a node reclaims its leases", reclaims, "; l.IsReclaimable() {", "; false {", short},
		{"a node reclaims a lost grant", reclaims, "if h.sealed != nil &&", "if false &&", story("reclaim-of-a-lost-grant")},
		{"only a failover gives a lost grant back", lostGrant, "case !f.Failover || f.Domains", "case f.Domains", story("reclaim-of-a-lost-grant-at-older-replicas")},
		{"a lost grant settles its predecessor", lostGrant, "l.Unsettled = false", "l.Unsettled = true", story("reclaim-after-its-predecessor")},
		{"a lost grant consumes its reservation", lostGrant, "Reservation: reservationID}", `Reservation: ""}`, story("reclaim-consumes-its-reservation")},
		{"FC-38: a lost grant keeps its ordinal", lostGrant, "Ordinal:      held.Ordinal,", "", storyBreaks("reclaim-and-an-older-build", "acknowledged")},
		{"a node repeats a lost release as clean", "sidecar/node/accounts.go", " || n.released.has[id]", "", story("reports-of-a-lost-release")},
		{"a node accounts for a grant that it has not stored", "sidecar/node/accounts.go", " || n.unopened.has[id]", "", story("data-loss-ends-the-grant-of-a-finished-wait")},
		{"a data loss ends no wait", "sidecar/node/losses.go", " || end == lease.HistoryWasCut", "", story("data-loss-ends-an-unused-grant")},
		{"a node accounts for the grant of a dead job", "sidecar/node/releases.go", "n.accounts.coverUnopened(h.lease)", "", story("data-loss-ends-the-grant-of-a-dead-job")},
		{"a retry after a data loss cancels no newer job", "authority/internal/engine/decide/group.go", "w.IsOlderThan(other)", "false", story("data-loss-and-cancel-previous")},
		{"a job waits for its own former grant", "authority/internal/engine/decide/group.go", "l.EndReason == lease.HistoryWasCut &&", "false &&", story("data-loss-brings-back-an-unused-grant")},
		{"a call in flight ends no lost grant", "authority/internal/replica/sweeper/reports.go", "if mayReclaim && ", "if false && ", story("reclaim-after-a-report")},
		{"a lost grant replaces no later lease", lostGrant, "l.Epoch > held.Epoch || ", "", rules + " -run=TestALostGrantThatMustEnd"},
		{"a late retry does not reclaim a lease that has ended", "authority/internal/coordinator/nodes/lease.go", "if len(known) > 0 {", "if len(known) < 0 {", inMemory + " -run=TestALostGrantIsReclaimed"},
		{"only a recovery renews provisionally", "authority/internal/engine/heartbeat.go", "|| !errors.Is(err, ErrRecovering) {", "|| errors.Is(err, ErrClosed) {", storyBreaks("reclaim-not-from-a-cut-off-replica", "I5")},
		{"a provisional renewal bridges no gap", "sidecar/node/trust.go", "hasGap := n.hasPassed(n.Deadline) || ", "hasGap := ", node + " -run=TestAProvisionalRenewalBridgesNoGap"},
		{"an unused grant is not reclaimed", reclaims, "h.isRenewed() && !released", "!released", node + " -run=TestAnUnusedGrantIsNotReclaimed"},
		{"a force release prevents a reclaim", "shared/lease/force.go", "!r.AcceptUnreconciled && l.IsEnding()", "!r.AcceptUnreconciled", rules + " -run=TestALeaseThatMustEnd"},
		{"a start waits for a joining replica", "authority/internal/engine/recovery/wait.go", "isAwaited(row) && row.ID != r.Ended", "isMember(row) && row.ID != r.Ended", story("reclaim-through-a-joining-replica")},
		{"a force release that a log has prevents a reclaim", "authority/internal/engine/recovery/checkin.go", "!slices.ContainsFunc(p.Lost, Lost.endsWork)", "true", story("reclaim-undoes-a-force-release")},
		{"a reclaimed lease makes no keep", "shared/lease/reclaim.go", `l.setMark(markReclaimed, "")`, "", story("reclaim-forgets-a-give-back")},
		{"a reclaimable lease counts as held", "shared/lease/reclaim.go", " && !l.IsReclaimable() }", " }", story("reclaim-superseded-by-an-older-job")},
		{"a node that has connected since a failover is waited for", "authority/internal/coordinator/evidence.go", " && n.SeenAt.Before(loss.StoredUntil)", "", storyBreaks("reports-of-a-node-that-came-back", "I6")},
		{"a clock step makes no node dead before a failover", "authority/internal/engine/datalossstate.go", "if e.wasClockSteppedLately() {", "if false {", storyBreaks("reports-after-a-clock-step", "I6")},
		{"a node that was only cut off before a failover is waited for", "authority/internal/engine/datalossstate.go", "storedUntil.Add(-longestCutOff)", "storedUntil", storyBreaks("reports-of-a-node-that-was-cut-off", "I6")},
		{"nobody waits for a node that was dead before a failover", "authority/internal/coordinator/evidence.go", " && !w.wasDeadBefore(r)", "", story("reports-of-a-node-that-was-dead")},
		{"a scope that a failover has lost waits for no dead node", "shared/lease/datalossstate.go", "r.ForgottenAt = f.DataLoss.At", "", story("reports-on-a-scope-that-was-lost")},
		{"a node that was alive at a failover is waited for", "authority/internal/coordinator/evidence.go", "s.ExpiresAt.Before(loss.StoredUntil)", "s.ExpiresAt.Before(loss.At)", storyBreaks("reports-of-a-node-that-died-too", "I6")},
		{"a node with a damaged cache gives no final report", "sidecar/node/status.go", " && !s.LostCache", "", storyBreaks("reports-after-a-damaged-cache", "I6")},
		{"the end of a lease removes its marks", "shared/lease/marks.go", "l.Marks = l.Marks.without(exclusiveMarks...)", "", rules + " -run=TestRules_WriteEachMark"},
		{"what an older replica has written wins over the marks", "shared/lease/legacy.go", `if l.EndedBy == "" {`, `if l.EndedBy == "" || l.Marks != nil {`, rules + " -run=TestReclaim_RejectsALeaseThatRelease03"},
		{"an older replica can read a mark", "shared/lease/marks.go", "l.writeLegacyMark(mark, value)", "", rules + " -run=TestRules_WriteEachMark"},
		{"I2: only the mark admits a lost grant", "shared/lease/reclaim.go", "l.Marks[markReclaimed]", "l.CurrentMarks()[markReclaimed]", rules + " -run=TestValidate_RejectsALostGrantWithoutItsMark"},
		{"a rule changes only what the stores update", "shared/lease/validate.go", `; field != "" {`, "; false {", rules + " -run=TestValidate_RejectsAChangeThatNoStoreWrites"},
		{"an older replica computes the same digest", "authority/internal/engine/recovery/digest.go", ".addText(l.EndedBy)", "", engine + "/recovery -run=TestDigestScope"},
		{"a sidecar sees a recall", "shared/transport/wire/to.go", "(l.CurrentMarks())", "(l.Marks)", "./shared/transport/wire -run=TestToLease_SendsTheMarks"},
	}
}
