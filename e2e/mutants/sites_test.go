package mutants_test

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

const (
	sitemodel   = "./e2e/sitemodel"
	transcripts = sitemodel + " -run=TestTranscripts/^"
	siteSearch  = sitemodel + " -run=TestSitesKeepTheirPromisesInEveryOrder/^"
	yardSearch  = sitemodel + " -run=TestS4_"
)

// transcript names a file of e2e/sitemodel/testdata.
func transcript(name string) string { return transcripts + name + "$" }

// searched names a run of e2e/sitemodel.
func searched(name string) string { return siteSearch + strings.ReplaceAll(name, " ", "_") + "$" }

// siteRules are the rules that sites cannot do without, each with the story that shows why.
func siteRules() []mutant {
	return []mutant{
		{"S3: a site asks after its start", "shared/rules/domain/rejoin.go", `r.Unconfirmed = r.Site == e.Site && r.Standby != ""`, "", transcript("s3-queries-after-its-start")},
		{"S4: every start is noticed", "authority/internal/sites/service.go", "if err != nil || (!down && !r.Stale()) {", "if err != nil || !r.Stale() {\ns.cache.SetPresence(s.cache.Presence().CameBack(asked))", transcript("s4-every-start-is-noticed")},
		{"S3: no renewals before the answer", "shared/rules/domain/map.go", " || (r.Exit == NoExit && !r.Serves(s.Site))", "", transcript("s3-no-renewals-before-the-answer")},
		{"S2: a generation rises by the other site's word only", "shared/lease/domain.go", "return d.Generation", "return max(d.Generation, f.Generation)", transcript("s2-rises-by-the-other-sites-word")},
		{"S5: write before answering", "authority/internal/sites/message.go", "\tif err != nil {\n\t\treturn Message{}, err\n\t}\n\ts.recordHeardFrom(ctx, q.From)", "\tif err != nil && !a.Answers {\n\t\treturn Message{}, err\n\t}\n\ts.recordHeardFrom(ctx, q.From)", transcript("s5-write-before-answering")},
		// The commit of a handover also notes that no lease is left, so this removes the check of S5 too.
		{"S5 and S7: own holders first", "shared/rules/domain/handover.go", "case empty && r.Handover.Sealed:", "case true:", transcript("s7-own-holders-first")},
		{"S5: forgotten holders first", "shared/rules/domain/answer.go", " || e.f.Pausing:", ":", transcript("s5-forgotten-holders-first")},
		{"S6: a start forgets what was asked", "shared/rules/domain/rejoin.go", `r.Nonce, r.Answered = f.Nonce, ""`, `r.Answered = ""`, transcript("s6-a-start-forgets")},
		{"S6: who answers forgets what was asked", "shared/rules/domain/answer.go", "r.Nonce, r.Answered = e.f.Nonce, question", "r.Answered = question", transcript("s6-who-answers-forgets")},
		// Both guards: the row does not name its take-over either, by which S15 would reject the response.
		{"S6: who writes forgets what was asked", "shared/rules/domain/change.go", "r.Nonce = e.f.Nonce\n\tr.Answered", `if r.Last = (Move{}); r.Nonce == "" { r.Nonce = e.f.Nonce }; r.Answered`, transcript("s6-who-writes-forgets")},
		// Both guards: whatever an answer or a write does to the row, its nonce stays.
		{"S6: who answers or writes forgets what was asked, clocks still", "shared/rules/domain/change.go", "\t\te.Rows[i] = r\n", "\t\tif e.Starts == e.before.Starts {\nr.Nonce = e.Rows[i].Nonce\n}\ne.Rows[i] = r\n", transcript("s6-crossed-answers")},
		{"S8: the pause after a take-over", "shared/rules/domain/map.go", "case r.Pause.For > 0:", "case false:", transcript("s8-the-pause")},
		{"S8: the other site's ttl in that pause", "shared/rules/domain/takeover.go", "max(r.Pause.For, p.Silence)", "min(e.f.Silence, p.Silence)", transcript("s8-the-other-sites-ttl")},
		{"S8: only the standby takes over", "shared/rules/domain/takeover.go", "|| !r.Involves(s.Site) ||", "||", transcript("s8-only-the-standby")},
		{"S9: a restored standby hears first", "shared/rules/domain/takeover.go", `(r.Restored.Has(other) || other == "")`, `other == ""`, transcript("s9-a-restored-standby-hears-first")},
		{"S4: a row says whether its replica is in", "authority/internal/sites/service.go", "s.replica.Incarnation, mark)", "s.replica.Incarnation, domain.Mark{In: true, Renewals: uint64(asked)})", transcript("s4-a-row-says-whether-it-is-in")},
		{"S4: the row moves twice", "shared/rules/domain/presence.go", "w.increases >= 2", "w.increases >= 1", transcript("s4-the-row-moves-twice")},
		// Both guards: the look has no end, and the replica is in from its last renewal.
		{"S4: while the replica looks", "shared/rules/domain/presence.go", "next.began = p.began", "", transcript("s4-while-the-replica-reads")},
	}
}

// furtherSiteRules are about restores, domains inside domains, third sites and changed configurations.
func furtherSiteRules() []mutant {
	return []mutant{
		{"S9: the outside memory is put back", "shared/rules/domain/rejoin.go", "e.recoverFromNewerState(lastSeen)", "e.Serial = lastSeen.Serial", transcript("s9-the-restore-marker")},
		{"S9: without that memory the owner waits for every site", "shared/rules/domain/rejoin.go", "(r.Blind || blind)", "r.Blind", transcript("s9-restored-without-a-marker")},
		{"S8: a longer ttl is told to the standby first", "shared/lease/domain.go", "ok && silence > standby.Told", "ok && false", transcript("s8-a-longer-ttl-is-told-first")},
		{"S10: scopes are closed until somebody has looked", "shared/rules/domain/takeover.go", "r.Unseen = g\n", "\n", transcript("s10-closed-until-an-operator-has-checked")},
		{"S1: a new domain is split off before anything is learnt", "shared/rules/domain/learn.go", "e.recordPeerAndNewDomains(a)\n\tfor _, d := range a.Domains {", "for _, d := range a.Domains {\nbefore, one := e.before, a\ne.before, one.Domains = e.State, []Entry{d}\ne.recordPeerAndNewDomains(one)\ne.before = before", searched("a domain inside a domain, restored")},
		{"S7: nothing is granted after the last look", "shared/rules/domain/handover.go", "empty && r.Handover.Sealed:", "empty:", searched("planned")},
		{"S5: only the standby confirms an owner", "shared/rules/domain/learn.go", `case d.Site == e.Site && d.Standby != from && d.Standby != "":`, "case false:", searched("three sites")},
		{"S11: no new standby during the pause of a take-over", "shared/rules/domain/handover.go", "case r.Pause.For > 0:", "case false:", searched("three sites, destroyed")},
		{"S9: a site asks back if the owner has lost its history", "shared/rules/domain/answer.go", "r = e.markToAskRestoredOwner(q.From, r, d)", "", searched("restored from before a standby, without it")},
		{"S9: a late message names no standby of a domain that its owner has lost", "shared/rules/domain/claims.go", " && !m.isPartLostInRestore(d, r)", "", searched("restored from before a domain, and a late message")},
		{"S2: domains rise above a site that joins", "shared/rules/domain/answer.go", "e.raiseGenerationsAboveJoiner(q)", "", searched("joining")},
		{"S4: a replica is in from when it asked", "shared/rules/domain/presence.go", "Presence{in: true, since: asked, renewals: wrote.Renewals}", "Presence{in: true, since: answered, renewals: wrote.Renewals}", yardSearch},
	}
}

// snapshotRules are about a site that is put back with its restore markers.
func snapshotRules() []mutant {
	const history = "shared/rules/domain/history.go"
	return []mutant{
		{"S14: a site grants nothing until the others have responded", "shared/rules/domain/map.go", `case s.Unheard != "":`, "case false:", transcript("s14-a-snapshot-from-before-a-handover")},
		{"S14: a site notices what another one has heard of it", history, "if e.Missing == 0 && !e.History.covers(m.Heard) {", "if false {", transcript("s14-forgotten-holders-first")},
		{"S14: a snapshot is a data loss", "authority/internal/sites/service.go", `why := describeUnhandledDataLoss(r); why != ""`, `why := describeUnhandledDataLoss(r); why != "" && r.State.Missing == 0`, transcript("s14-forgotten-holders-first")},
		{"S14: a quiet site stores checkpoints", "authority/internal/sites/message.go", "if !s.polls.isCheckpointDue(serial, at) {", "if true {", transcript("s14-forgotten-holders-first")},
		{"S14: a serial that was used again hides no snapshot", history, "o.Serial() <= h[0].From", "o.Serial() <= h.Serial()", searched("snapshot, and a take-over")},
		{"S14: one snapshot is one data loss", history, "return s.Reset && !known && s.Serial > o[0].From", "return known && false", searched("restored, with histories")},
		{"S14: only a message about this start ends the wait", history, "if e.isHeardSinceStart(m) {", "if m.Answers {", searched("snapshot, and a late message")},
		{"S15: an owner outbids a claim from before the last move", "shared/rules/domain/claims.go", "case r.Involves(e.Site) && r.hasMovedSince(d.Claim):", "case false:", searched("snapshot, cut off")},
	}
}

var brokenGuarantee = regexp.MustCompile(`=> ([^|\n]+)`)

// TestSitesBreakAPromiseWithoutEachRule prints one line for each rule, with the guarantee that breaks.
func TestSitesBreakAPromiseWithoutEachRule(t *testing.T) {
	list := slices.Concat(siteRules(), furtherSiteRules(), snapshotRules())
	require.Len(t, siteRules(), 18)
	p := build(t, list)
	t.Run("unchanged", func(t *testing.T) { p.pass(t, transcripts) })
	for _, m := range list {
		t.Run(m.guard, func(t *testing.T) {
			t.Parallel()
			out, err := p.run(t, m)
			require.Error(t, err, "survived: %s without %q", m.file, m.old)
			broken := brokenGuarantee.FindStringSubmatch(out)
			require.NotNil(t, broken, "survived: a promise must break, not only an answer differ:\n%s", out)
			_, test, _ := strings.Cut(m.tests, "-run=")
			t.Logf("without %q: %s (%s)", m.guard, strings.TrimSpace(broken[1]), strings.NewReplacer("^", "", "$", "").Replace(test))
		})
	}
}
