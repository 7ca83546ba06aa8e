package mutants_test

// recoveryRules keep a failover from making two owners, and from ending leases.
func recoveryRules() []mutant {
	const (
		dir      = "authority/internal/engine/"
		decision = engine + " -run=TestFC51_AFailoverIsADataLossUnless/"
		newcomer = engine + " -run=TestFC97_ANewcomerServes/"
		unlogged = engine + " -run=TestFC51_ACommitThatNoLogHas/"
	)
	return []mutant{
		{"a recovery raises the generation", "authority/store/enlist/decide.go", "if f.Others == 0 || cut {", "if f.Others == 0 || st.Cut {", engine + " -run=TestFC51_LostCommitsAre"},
		{"a recovery begins an expiry pause", dir + "register.go", "else if otherTimeline {", "else if otherTimeline && false {", engine + " -run=TestFC51_LostHeartbeats"},
		{"a recovery waits for every replica", dir + "recovery/checkin.go", `isMember(own) && len(p.Missing) == 0 && problem == ""`, `isMember(own) && problem == ""`, decision + "a_replica_is_missing$"},
		{"a recovery waits for a replica that only the lost part knew", dir + "recovery/membership.go", "case !ok || stored.Joins < known.Joins:", "case ok && stored.Joins < 0:", decision + "only_the_lost"},
		{"a replica that was away for long completes no recovery", dir + "recovery/membership.go", "away > c.maxAbsence()", "away < 0", decision + "the_database_was_away_for_long$"},
		{"a log that is too short completes no recovery", dir + "recovery/log.go", "stored >= l.droppedUpTo", "true", decision + "the_standby_lags"},
		{"an earlier release completes no recovery", dir + "recovery/membership.go", "if row.Membership == store.Unmanaged && !(", "if false && !(", decision + "an_earlier_release_serves"},
		{"a check-in counts on its own timeline only", dir + "recovery/checkin.go", "if in.Identity != r.Identity {", "if false {", decision + "a_second_failover"},
		{"a declaration does not outweigh a lost commit", dir + "recovery/checkin.go", "c.Lossless && !short", "c.Lossless && (short || !short)", decision + "a_replica_is_missing,_and"},
		{"lost commits are written again", dir + "recovery/log.go", "e.number > stored && e.commit != nil", "e.number < 0", story("failover-replays-grants")},
		{"a replay checks what each commit had read", dir + "recovery/replay.go", "present != read.Digest {", "present != read.Digest && false {", unlogged + "a_transaction"},
		{"a replay checks the results that were repeated", dir + "recovery/replay.go", "!stored && s.results[at] == nil", "!stored && false", unlogged + "a_retry"},
		{"a replay checks the sets that were fetched", dir + "recovery/replay.go", "v.SetVersion < fetched[id]", "false", unlogged + "a_set"},
		{"a claim without a response is kept", dir + "recovery/log.go", "if held.State == lease.Live {", "if false {", engine + " -run=TestFC51_AClaimWithout"},
		{"a response after the check-in is withheld", dir + "recovery/log.go", "if l.inFlight != c {", "if false {", engine + " -run=TestFC51_AResponseThatComes"},
		{"a former row admits nobody", dir + "recovery/membership.go", "case a.Verified && isMember(predecessor):", "case slices.ContainsFunc(others, isMember) && !a.Verified:\n\t\treturn []store.ReplicaRow{own}, true, false\n\tcase a.Verified && isMember(predecessor):", story("restart-on-a-copy-without-marker")},
		{"a restore marker does not replace a silent member", dir + "recovery/membership.go", "a.Verified && !slices.ContainsFunc(others, isMember)", "a.Verified", newcomer + "its_marker"},
		{"nothing is claimed during the pause of a newcomer", "shared/lease/claim.go", "f.Switchover || f.Forgotten() > 0", "f.Switchover", engine + " -run=TestFC51_NothingIsClaimed"},
	}
}
