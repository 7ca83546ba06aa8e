package mutants_test

// sharedIntentGuards let connections share a sync, and lose none of them (I4).
func sharedIntentGuards() []mutant {
	const (
		rule    = "sidecar/journal/sharedintent/table.go"
		sharing = "sidecar/journal/sharing.go"
		unit    = "./sidecar/journal/sharedintent -run="
		journal = "./sidecar/journal -run="

		powerCut = "power-cut-loses-a-connection"
		diskLoss = "disk-loses-a-connection-in-one-boot"
	)
	return []mutant{
		{"a shared intent counts without a proof", rule, "if isLogWhole {", "if true {", storyBreaks(powerCut, "I6")},
		{"a shared intent is dropped with a proof", rule, "if isLogWhole {", "if false {", storyBreaks("crash-between-quick-connections", "expect")},
		{"a missing note is no proof", rule, "return isSameLog && ", "return (true || isSameLog) && ", storyBreaks(powerCut, "I6")},
		{"the same boot is no proof", rule, " && read.Records >= noted.Records", "", storyBreaks(diskLoss, "I6")},
		{"the note of another log is no proof", rule, " && noted.Log == read.Log", "", unit + "TestIsLogWhole_"},
		{"a shared intent stands for one address", rule, "common.CopyOf = \"\"", "common.CopyOf, common.Digest = \"\", [32]byte{}", unit + "TestUse_"},
		{"a request keeps its own sync", rule, "return e.Stream && e.UnknownCause == effect.CauseConnection", "return true", unit + "TestUse_"},
		{"a connection syncs a write that was given up", "sidecar/journal/journal.go", "j.enqueueSharedLocked(j.sharing.EndAfter(w.effect)...)", "", journal + "TestBegin_SyncsAGivenUp"},
		{"a connection waits until its shared intent is synced", sharing, "return shared, shared.IsDurable, nil", "return shared, !isNew, nil", journal + "TestBegin_SharesNoSyncThat"},
		{"a connection is in the note before it leaves", sharing, " && j.noteLogEnd()", "", journal + "TestI4_ASharedIntentCounts"},
		{"the note of another user is no proof", "sidecar/journal/endnote.go", "if !isOwn || ", "if !isOwn && false || ", journal + "TestI4_ASharedIntentCounts"},
		{"an orderly stop leaves no shared intent", "sidecar/journal/writer.go", "j.endSharedIntents(j.sharing.EndAll)", "", journal + "TestASharedIntentLeavesNothing"},
	}
}
