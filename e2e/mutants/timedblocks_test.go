package mutants_test

// timedBlockGuards are the conditions under which a block ends by itself (DESIGN 5.9).
func timedBlockGuards() []mutant {
	const (
		rule    = timedBlockRule
		sweep   = "authority/internal/replica/sweeper/timedblocks.go"
		queue   = "authority/internal/engine/decide/timedblock.go"
		unit    = rules + " -run=TestReopenAfterTime_"
		sweeper = "./authority/internal/replica/sweeper -run="
	)
	return []mutant{
		{"no block is timed without reopen_after", rule, "return p.ReopenAfter > 0 && ", "return ", unit + "LeavesEveryOtherBlock"},
		{"the time replaces no reset", rule, "p.OnUncleanEnd == ReconcileAfter && !demandsCheck", "!demandsCheck", unit + "LeavesEveryOtherBlock"},
		{"the time replaces no reset of an unlisted device", "authority/internal/fleet/inventory/unlisted.go", "p.ReopenAfter = 0 ", "",
			storyBreaks("timed-block-spares-an-unlisted-device", "I6")},
		{"confirm: per-effect wins over the time", rule, "demandsCheck := p.ConfirmEach || ", "demandsCheck := ", unit + "LeavesEveryOtherBlock"},
		{"confirm: per-effect at the grant wins over the time", rule, "p.AllowsTimedBlocks() && !l.Confirm {", "p.AllowsTimedBlocks() {", unit + "SparesALease"},
		{"reopen: operators wins over the time", rule, "|| p.OnlyOperatorsReopen\n", "\n", storyBreaks("timed-block-needs-a-check-for-a-write", "I6")},
		{"the time lifts no quarantine", rule, "return r.State == Blocked && ", "return r.State != Open && ", unit + "LeavesEveryOtherBlock"},
		{"the time opens no scope with a forgotten grant", rule, "!r.Forgotten && p.AllowsTimedBlocks()", "p.AllowsTimedBlocks()",
			rules + " -run=TestTimeAfterDataLoss_BeginsAgain"},
		{"the time opens no block from before a data loss", rule, "if slices.ContainsFunc(unsettled, needsCheck) || ",
			"if slices.ContainsFunc(unsettled, needsCheck) && false || ", unit + "LeavesEveryOtherBlock"},
		{"the time opens no scope of another site", rule, "return f.CheckOwnedHere(r.Scope) != nil || ", "return ", unit + "LeavesEveryOtherBlock"},
		{"the time opens no block from before a takeover", rule, " || f.mayBeUsedBeforeTakeover(p, r, unsettled)", "", unit + "LeavesEveryOtherBlock"},
		{"the time begins with the report of the node", rule, "if !hasTime || ", "if !hasTime && false || ",
			storyBreaks("timed-block-waits-for-its-node", "I6")},
		{"a restored lease needs a new report", rule, "isReported := l.Accounted && ", "isReported := ", unit + "LeavesEveryOtherBlock"},
		{"a claim or a check cancels the time", rule, "== formatEpochMark(r) }", `!= "" }`, unit + "IsCancelledByAClaim"},
		{"a further lease begins the time again", rule, "fmt.Sprint(r.Epoch, ids)", "fmt.Sprint(r.Epoch, ids[:0])", storyBreaks("timed-block-of-two-leases", "I6")},
		{"a replica opens only the block that it has watched", rule, "isDue := block.ID == watched && ", "isDue := ", unit + "BeginsAgain"},
		{"the rule waits for the whole time", rule, " && waited >= block.After", "", unit + "OpensTheScope"},
		{"no step of the store's clock shortens the time", sweep, "waited := now.Sub(c.timedBlocks.watchBlock(r.Scope, block.ID, now).since)",
			"waited := now.Sub(now) + block.After - block.ReopensAt.Sub(f.Now)", storyBreaks("timed-block-and-a-clock-step", "I6")},
		{"a partial report begins no time", rule, "isComplete := !q.Partial && ", "isComplete := ", unit + "NeedsACompleteReport"},
		{"a report that lacks an effect begins no time", rule, " && len(unknown) >= q.Unknown", "", unit + "NeedsACompleteReport"},
		{"a later report can take the time back", rule, "!p.isAllRemoteWork(q) {\n\t\treturn f.cancelTime(l, formatBlockReason(*l, q))",
			"!p.isAllRemoteWork(q) {\n\t\treturn nil", unit + "FollowsTheLastReport"},
		{"a write that the sidecar could read needs a check", rule, "return !p.isRemoteWork(e) }", "return !p.isRemoteWork(e) && false }",
			storyBreaks("timed-block-needs-a-check-for-a-write", "I6")},
		{"only the cause connection is timed", rule, "return e.UnknownCause == effect.CauseConnection || ", `return e.UnknownCause != "" || `, unit + "LeavesOtherEffects"},
		{"an idempotency key needs a check", rule, ` || e.Key != "" {`, " {", unit + "LeavesOtherEffects"},
		{"a connection that has not ended begins no time", rule, "if e.State != effect.Unknown || ", "if ", unit + "LeavesOtherEffects"},
		{"a write to a provider named command is no killed command", rule, " && hasNoCause && !mayBeWrite", " && (true || hasNoCause || mayBeWrite)", unit + "LeavesOtherEffects"},
		{"the time leaves outcomes unknown", rule, "Resolution{Outcome: effect.Unknown,", "Resolution{Outcome: effect.Succeeded,", unit + "OpensTheScope"},
		{"a job that is not patient waits for the time", queue, "return isTimed || s.buildCase", "return isTimed && false || s.buildCase", storyBreaks("timed-block-reopens", "expect")},
		{"a job that is not patient waits for the check of a timed block", queue, " || s.buildCase(Action{Scope: sc}).IsCheckingTimedBlock()", "", sweeper + "TestAcquire_WaitsForTheCheck"},
		{"a request finds the leases of a timed block", queue, ":= rec.State == lease.Blocked && ", ":= false && ", sweeper + "TestAcquire_WaitsForATimedBlock"},
	}
}
