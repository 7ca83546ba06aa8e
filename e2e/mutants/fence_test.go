package mutants_test

// fenceGuards tie a call to every lease of its job (DESIGN 4.10), and choose its provider.
func fenceGuards() []mutant {
	const (
		jobs             = "sidecar/node/jobs.go"
		permit           = "sidecar/internal/egress/permit.go"
		release          = "sidecar/internal/egress/release.go"
		book, resolver   = "sidecar/internal/egress/forward/addressbook.go", "sidecar/internal/egress/forward/hostresolver.go"
		localNames       = "sidecar/internal/egress/forward/localnames.go"
		run              = "sidecar/internal/cli/run/"
		choice           = "./sidecar/internal/cli/run -run=TestChooseFence"
		command          = "./sidecar/cmd/forgeyard -run="
		forwarder, proxy = "./sidecar/internal/egress/forward -run=", "./sidecar/internal/egress/proxy -run="
	)
	return []mutant{
		{"a request is in the job of its caller", "sidecar/node/requests.go", "n.jobs.addRequest(r)", "", storyBreaks("grace-acquire-inside", "I3")},
		{"a request is in the job of its parent", jobs, "n.joinHolds(r, r.enclosing)", "", node + " -run=TestJob_Has"},
		{"a request is in the job of its confining run", jobs, "n.joinRequest(r, run.request)\n\t\tn.joinHolds", "n.joinHolds", node + " -run=TestJob_Has"},
		{"a restart keeps the members of a job", jobs, "n.joinHolds(r, parseKeys(c.StoredJob.Members))", "", node + " -run=TestJob_Has"},
		{"a lost lease stays with its job", jobs, "if h.mayStillBeUsed() {", "if false {", node + " -run=TestJob_Remembers"},
		{"a release ends no loss of a step that shared its lease", jobs, " && !lost.wasSharedWith(h)", "", storyBreaks("nested-program-outlasts-the-release-around-it", "I3")},
		{"a later step learns of a lost lease", jobs, "r.inheritDetachedLosses()\n}", "}", node + " -run=TestJob_Passes"},
		{"a hold that is detached learns of a lost lease", jobs, "len(r.members) > membersBefore", "len(r.members) < membersBefore", node + " -run=TestJob_Passes"},
		{"a later request inherits the losses around it", jobs, "n.inheritParentLosses(r)\n\tr.inheritRunLosses()", "", storyBreaks("nested-job-starts-after-the-loss", "I3")},
		{"a later request inherits the loss of its run", jobs, "if run.Binding.Supervised &&", "if false &&", node + " -run=TestJob_Passes"},
		{"a loss without a key is not passed on", jobs, "lost.Encloses = false", "", node + " -run=TestJob_Keeps"},
		{"only a key passes on the loss of another request", jobs, " && run.hasHeld(lost)", "", node + " -run=TestJob_Keeps"},
		{"a request passes on the loss of one around it", jobs, " || slices.Contains(r.enclosing, h.term.Key)", "", node + " -run=TestJob_Passes"},
		{"a later request inherits no loss beside it", jobs, "if lost.Encloses {", "if true {", node + " -run=TestJob_Keeps"},
		{"a lost lease of a job refuses its calls", "sidecar/gate/job.go", "if mayUse(lost) {", "if false {", forwarder + "TestLeases_OneThatWasLost"},
		{"a call is admitted under each lease of its job", permit, "p.leases = append(p.leases, others...)", "releaseAll(others)", "./sidecar/internal/egress -run=TestPermit_"},
		{"one lease that refuses a call refuses it for the job", permit, "releaseAll(added)\n\t\t\treturn nil, refused", "continue", proxy + "TestLeases_"},
		{"a connection gets the later leases of its job", permit, "return p.addMissingLocked()", "return nil", forwarder + "TestLeases_ALater"},
		{"an outcome counts for each lease", "sidecar/internal/egress/effects.go", "l.settleRecord(r, state, reason, status)", "l.settleRecord(r, effect.Succeeded, reason, status)", forwarder + "TestLeases_TheLoss"},
		{"a released lease gets the outcome so far", release, "p.effect.endUnderLocked(lease, judge(lease))", "p.effect.endUnderLocked(lease, JudgeAsSucceeded(lease))", forwarder + "TestLeases_ARequestThat"},
		{"no connection outlasts the last lease that may use its provider", release, "s.HangUp()\n\t\t\t\treturn", "return", forwarder + "TestLeases_AConnectionEndsWith"},
		{"I3: a write carries the token of each lease", "sidecar/internal/egress/proxy/tokens.go", `if f.further != "" {`, "if false {", proxy + "TestTokens_AWrite"},
		{"I3: a guard judges the further tokens", "shared/guard/tokens.go", "if len(h.Values(HeaderFurther)) == 0 {", "if true {", "./shared/guard -run=TestTokens_"},
		{"a guard stores no further token that a check rejects", "shared/guard/tokens.go", "if o.checkTrusted(h, checks) == nil {", "if true {", "./shared/guard -run=TestTokens_"},
		{"I3: only equal marks share a key of a guard", "shared/guard/keylock.go", "w.marks[k] == other.marks[k] && ", "", "./shared/guard -run=TestKeyLock_"},
		{"writes with one first token run one at a time", "shared/guard/keylock.go", "w.isFirst[k] && other.isFirst[k]", "false", "./shared/guard -run=TestKeyLock_"},
		{"inner runs share a further key of a guard", "shared/guard/keylock.go", "&& !isFirstOfBoth", "&& !isFirstOfBoth && false", "./shared/guard -run=TestKeyLock_"},
		{"a job does not overtake its own write", "shared/guard/keylock.go", "if !w.hasFirstTokenOf(earlier) {", "if true {", "./shared/guard -run=TestKeyLock_"},
		{"another job overtakes a write", "shared/guard/keylock.go", "if w.marks[k] != older.marks[k] {", "if w.marks[k] != older.marks[k] && false {", "./shared/guard -run=TestKeyLock_"},
		{"a stale write joins no queue of a guard", "shared/guard/keylock.go", "newest); stale != nil {", "newest); false {", "./shared/guard -run=TestKeyLock_"},
		{"a guard uses a mark from one goroutine at a time", "shared/guard/guard.go", "range w.locks {", "range w.locks[:0] {", "./shared/guard -run=TestKeyLock_"},
		{"the longest path decides for every spelling", "sidecar/internal/egress/proxy/proxy.go", "p.checkSharedServer(&c)", "(*gate.Refusal)(nil)", proxy + "TestLeases_ABaseURL"},
		{"a success settles no connection that the sidecar has cut", "sidecar/internal/egress/forward/outcome.go", " && !wasCut", "", forwarder + "TestJobSuccess_"},
		{"a write after a read is unknown after a crash", "sidecar/internal/egress/forward/outcome.go", "case !isReading && r.isMarked:", "case false:", forwarder + "TestVisibleRead_Counts"},
		{"only a stated success settles connections", "sidecar/node/releases.go", "if !h.statesSuccess() || ", "if ", node + " -run=TestJobSuccess_"},
		{"the narrowest provider decides", "sidecar/internal/egress/forward/table.go", "cmp.Compare(b.provider.narrowness(), a.provider.narrowness()),", "", forwarder + "TestChoose"},
		{"no address leads past the provider of its name", "sidecar/internal/egress/forward/connect.go", "if stated.dest.provider.isPattern() {", "if false {", forwarder + "TestSelectTarget_"},
		{"no address leads past a listed host that is unresolved", book, "if compareChecks(possible, chosen) < 0 {", "if possible.isUnlisted {", forwarder + "TestAddressBook_Refuses"},
		{"a confined job passes no listed host that is unresolved", "sidecar/internal/egress/forward/choose.go", "t.unresolved = unresolved", "_ = unresolved", forwarder + "TestAddressBook_Refuses"},
		{"a failed lookup is no answer", resolver, "if result.err == nil || isAbsent {", "if result.err == nil || isAbsent || problem == noResponse {", forwarder + "TestAddressBook_"},
		{"a reload keeps the addresses of listed hosts", resolver, "maps.Copy(addresses, former.addresses)", "maps.Copy(addresses, hostAddresses{})", forwarder + "TestAddressBook_Keeps"},
		{"only a local name is presumed absent", resolver, "if isLocalName(host) {", "if true {", forwarder + "TestLocalName_"},
		{"a presumed absence keeps known addresses", resolver, "isAbsent = !wasResolved", "isAbsent = true", forwarder + "TestLocalName_"},
		{"a failed search domain is no denial", localNames, "!isForHostItself || !isError", "!isForHostItself && !isError", forwarder + "TestLocalName_"},
		{"a silent name server is no denial", localNames, "return false // a silent", "continue // a silent", forwarder + "TestLocalName_"},
		{"a name with an address is not presumed absent", localNames, "len(otherFamily) > 0", "len(otherFamily) < 0", forwarder + "TestLocalName_"},
		{"a job chooses no address of the other family", "sidecar/internal/egress/forward/jobroute.go", `addresses, err = lookup.Addresses(ctx, "ip", host)`, "addresses = nil", forwarder + "TestDialCheckedAddress_"},
		{"a lookup that times out lets no job choose an address", "sidecar/internal/egress/forward/jobroute.go", "if lookup.IsTimeout(err) {", "if false {", forwarder + "TestDialCheckedAddress_"},
		{"a lookup that fails lets no job choose a listed address", "sidecar/internal/egress/forward/jobroute.go", " && w.mayBeAddressOfOthers() {", " && false {", forwarder + "TestDialCheckedAddress_"},
		{"a stop lets no connection in on a kept stream", "sidecar/internal/egress/forward/job.go", "isConnection && !enter()", "isConnection && r == &first && !enter()", forwarder + "TestServeJob_EndsAnIdleStream"},
		{"no stream is kept while a socket is due", "sidecar/internal/egress/forward/jobcaller.go", "if !j.isForwarded.Load() {", "if false {", forwarder + "TestServeJob_KeepsNoStream"},
		{"a run keeps a stream only after its last message", "sidecar/internal/confine/connect.go", "d.hasEnded && isJobRunning", "isJobRunning", "./sidecar/internal/confine -run=TestAskSidecar_"},
		{"a run that deploys is fenced without a flag", run + "fencechoice.go", "err == nil && s.Kind().Deploys()", "err == nil && s.Kind().Deploys() && false", choice},
		{"a migration deploys", "shared/scope/kind.go", "ReleaseChannel, Migration:\n\t\treturn true", "ReleaseChannel:\n\t\treturn true", choice},
		{"an unlisted host of the default fence is fenced", "sidecar/internal/egress/forward/choose.go", "Provider{Name: unlistedName, URL: anyHostURL}", "Provider{Name: unlistedName, URL: anyHostURL, ReadOnly: true}", forwarder + "TestChoose_Passes"},
		{"the default fence proves no absence of writes", "sidecar/internal/confine/network.go", "n.cfg.Mode == control.Confined && !n.hasGap.Load()", "!n.hasGap.Load()", "./sidecar/internal/confine -run=TestIsAllFenced_"},
		{"a client of another machine does not look local", "sidecar/internal/confine/inbound.go", "machine.isLocal(f.from.Addr())", "true", command + "TestFence_ShowsAServer"},
		{"a refused sudo fails the run", run + "commandend.go", " || end.wasSudoRefused:", ":", command + "TestFence_FailsARun"},
	}
}
