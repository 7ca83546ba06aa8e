package mutants_test

// recoveryRules keep a failover from making two owners, and from ending leases.
func recoveryRules() []mutant {
	const (
		dir      = "authority/internal/engine/"
		unlogged = engine + " -run=TestFC51_ACommitThatNoLogHas/"

		startAsRecovered = `inc := e.incarnation()
			if r, err := e.members.store.ReadRoster(ctx); err == nil && e.opts.Lossless {
				inc.Recovered = store.Recovered{Identity: r.Identity, Generation: r.Generation}
			}
			err := e.registerReplica(ctx, inc, storeclock.NoCause)`
	)
	return []mutant{
		{"a recovery raises the generation", "authority/store/restorecheck/dataloss.go", "if f.Others == 0 || isSuspected {", "if f.Others == 0 || st.MayHaveLostData || isSuspected && false {", storyBreaks("failover-after-an-unanswered-grant", "I2")},
		{"a failover with data loss skips the generations of a lost replica", "authority/store/restorecheck/dataloss.go", "seen = max(seen, st.Generation) + unseenRaises", "", storyBreaks("failover-unseen-newcomer", "I2")},
		{"a recovery begins an expiry pause", dir + "register.go", "else if otherTimeline {", "else if otherTimeline && false {", storyBreaks("failover-loses-heartbeats", "I5")},
		{"a new timeline renews no session before its recovery", dir + "heartbeat.go", "e.observeStoreReading(got.Identity,", "e.observeStoreReading(e.History().Identity,", storyBreaks("failover-renews-nothing-meanwhile", "I5")},
		{"a new timeline sends no set before its recovery", dir + "failover.go", " || set.Identity != h.Identity {", " {", storyBreaks("failover-sends-no-set-meanwhile", "I5")},
		{"a recovery waits for every replica", dir + "recovery/checkin.go", `isMember(own) && len(p.Missing) == 0 && problem == ""`, `isMember(own) && problem == ""`, storyBreaks("failover-with-a-dead-replica", "I11")},
		{"a recovery waits for a replica that only the lost part knew", dir + "recovery/membership.go", "case !ok || stored.Joins < known.Joins:", "case ok && stored.Joins < 0:", storyBreaks("failover-loses-a-replica-start", "I11")},
		{"a replica that was away for long completes no recovery", dir + "recovery/membership.go", "away > c.maxAbsence()", "away < 0", storyBreaks("failover-unseen-newcomer", "I11")},
		{"a log that is too short completes no recovery", dir + "recovery/log.go", "stored >= l.droppedUpTo", "true", storyBreaks("failover-beyond-the-log", "I11")},
		{"an earlier release completes no recovery", dir + "recovery/membership.go", "if row.Membership == store.Unmanaged && !hasStopped", "if false && !hasStopped", storyBreaks("failover-with-an-earlier-release", "I11")},
		{"a replica that has ended is missing", dir + "recovery/checkin.go", "row.CheckIn = endedWithoutCheckIn", "row.Membership = store.Retired", storyBreaks("failover-with-a-restarted-replica", "I11")},
		{"no start waits for a replica that has ended", dir + "recovery/wait.go", "row.ID != r.Ended && row.CheckIn != endedWithoutCheckIn", "row.ID != r.Ended", storyBreaks("failover-with-every-replica", "expect")},
		{"a recovery waits for a late replica", dir + "recovery/checkin.go", "case canSucceed && mayAwaitLateReplica(c, r, w):", "case false:", storyBreaks("failover-with-a-late-replica", "expect")},
		{"a recovery gives up before a check-in is useless", dir + "recovery/wait.go", "absent < c.maxAbsence()-2*c.Sweep()", "absent < c.Pause", storyBreaks("failover-with-a-replica-that-is-too-late", "expect")},
		{"no recovery waits long for a replica that has ended", dir + "recovery/wait.go", "if slices.ContainsFunc(r.Replicas, hasEnded) {", "if false {", storyBreaks("failover-gives-up-an-ended-replica", "expect")},
		{"an announced switchover waits for no late replica", dir + "recovery/wait.go", "if r.Switchover {", "if false {", engine + " -run=TestAnAnnouncedSwitchover"},
		{"a late check-in leaves time for the replay", dir + "failover.go", "if recovery.HaveAllCheckedIn(r) {", "if false {", engine + " -run=TestRecovery_RetriesTheReplay"},
		{"a start waits as long as a member", dir + "recovery/wait.go", "if isMemberWaiting && !r.Switchover {", "if isMemberWaiting && false {", storyBreaks("failover-with-a-late-and-a-starting-replica", "expect")},
		{"a stop waits for a recovery", dir + "membership.go", "if left == 0 || ctx.Err() != nil {", "if true {", storyBreaks("stop-during-a-failover", "expect")},
		{"a stop waits after any absence if failovers are lossless", dir + "recovery/wait.go", "if c.Lossless || s.IsSealed() {", "if s.IsSealed() {", storyBreaks("stop-during-a-long-lossless-failover", "expect")},
		{"a closed engine takes part in a recovery", dir + "membership.go", "if errors.Is(err, ErrRecovering) {", "if false {", engine + " -run=TestStop_Recovers"},
		{"a check-in counts on its own timeline only", dir + "recovery/checkin.go", "if in.Identity != r.Identity {", "if false {", storyBreaks("failover-during-a-recovery", "I11")},
		{"a failover hides no restore that a replica has seen", dir + "failover.go", "if step == recovery.Recover && m.restoredIn == known.Generation {", "if false {", storyBreaks("failover-before-a-restore-is-recorded", "I6")},
		{"a declaration does not outweigh a lost commit", dir + "recovery/checkin.go", "c.Lossless && !short", "c.Lossless && (short || !short)", storyBreaks("failover-declared-but-lossy", "I11")},
		// The hidden replica merges what it has stored, so no story shows the harm.
		{"a data loss may hide a replica", dir + "recovery/membership.go", "if p.lostAt != 0 &&", "if false &&", engine + "/recovery -run=TestJudge_CompletesNoRecovery"},
		{"a failover after the pause is recovered", dir + "recovery/membership.go", " && now.Sub(p.lostAt) < c.maxAbsence()", "", story("failover-just-after-a-pause")},
		{"no pause keeps the request of a node that cannot return", dir + "decide/waiting.go", "v.TTL > f.MaxTTL &&", "false &&", storyBreaks("failover-locks-a-node-out", "I9")},
		{"a declaration needs a member", dir + "membership.go", "err := e.registerReplica(ctx, e.incarnation(), storeclock.NoCause)", startAsRecovered, storyBreaks("failover-declared-without-a-member", "I11")},
		{"lost commits are written again", dir + "recovery/log.go", "e.number > stored && e.commit != nil", "e.number < 0", storyBreaks("failover-replays-grants", "I11")},
		{"search: lost commits are written again", dir + "recovery/log.go", "e.number > stored && e.commit != nil", "e.number < 0", model + "FC51"},
		{"a replay writes the ends of leases", dir + "recovery/replay.go", "s.leases.put(l.ID, l)", "if l.State != lease.Ended { s.leases.put(l.ID, l) }", storyBreaks("failover-replays-a-release", "I9")},
		{"a lost commit that was seen fails the recovery", dir + "failover.go", "errors.Is(err, recovery.ErrGap) || keepsFailing", "errors.Is(err, recovery.ErrGap) { err = nil } else if keepsFailing", storyBreaks("failover-loses-a-grant-in-a-set", "I11")},
		{"a replay checks what each commit had read", dir + "recovery/replay.go", "present != read.Digest {", "present != read.Digest && false {", storyBreaks("failover-replays-after-a-clock-step", "acknowledged")},
		{"a replay checks the results that were repeated", dir + "recovery/replay.go", "!stored && s.results[at] == nil", "!stored && false", storyBreaks("failover-loses-a-retried-freeze", "acknowledged")},
		// A node claims a grant that it finds in a set, so the check of what the claim had read fails too.
		{"a replay checks the sets that were fetched", dir + "recovery/replay.go", "v.SetVersion < fetched[id]", "false", unlogged + "a_set"},
		{"a claim without a response is kept", dir + "recovery/log.go", "if held.State == lease.Live {", "if false {", storyBreaks("failover-loses-an-unanswered-claim", "I6")},
		// A simulated failover breaks every call in flight, so no response comes late.
		{"a response after the check-in is withheld", dir + "recovery/log.go", "if l.inFlight != c {", "if false {", engine + " -run=TestFC51_AResponseThatComes"},
		{"a former row admits nobody", dir + "recovery/membership.go", "case a.Verified && isMember(predecessor):", "case slices.ContainsFunc(others, isMember) && !a.Verified:\n\t\treturn []store.ReplicaRow{own}, true, false\n\tcase a.Verified && isMember(predecessor):", storyBreaks("restart-on-a-copy-without-marker", "I2")},
		{"a commit of a member admits nobody", dir + "recovery/membership.go", "ok && row.Membership == store.Unmanaged && ", "ok && ", storyBreaks("failover-before-an-admission", "I11")},
		{"a restore marker does not replace a silent member", dir + "recovery/membership.go", "a.Verified && !slices.ContainsFunc(others, isMember)", "a.Verified", storyBreaks("failover-newcomer-with-a-marker", "I11")},
		{"S14: a receipt shows a snapshot after the site has come back", dir + "decide/decider.go", " && g < loaded.Generation", "", storyBreaks("sites-receipt-shows-a-snapshot", "I5")},
		{"nothing is claimed during the pause of a newcomer", "shared/lease/claim.go", "f.Switchover || f.Forgotten() > 0", "f.Switchover", storyBreaks("failover-loses-a-claim-at-a-newcomer", "I6")},
	}
}
