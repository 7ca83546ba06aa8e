package dashboard_test

import (
	"net/url"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
)

// saysNoChange matches the ways in which a result page says that a decision has changed nothing.
const saysNoChange = `(?i)nothing (more )?(was|is|has been) (changed|recorded)|changed nothing|not recorded|was refused|already|sent before`

// agreementStack has what each step of TestChromiumShowsTheSameOnEveryPage works with.
type agreementStack struct {
	*stack
	name string // the prefix of screenshots
	node *cluster.Sidecar
}

func TestChromiumShowsTheSameOnEveryPage(t *testing.T) {
	t.Parallel()
	timed := map[string]any{"match": prod, "reopen_after": "30m"}
	runOnEachStack(t, map[string]any{"version": 1, "rules": []any{timed}}, func(t *testing.T, s *stack, name string) {
		node := s.startNodeWithHosts()
		signedIn := s.newSignedInBrowser(t, "oncall-1", "desktop")
		for _, step := range []struct {
			name string
			run  func(agreementStack, *browser)
		}{
			{"contradicting outcomes", agreementStack.contradictAnOutcome},
			{"a form sent twice", agreementStack.sendAFormTwice},
			{"back after a reservation", agreementStack.goBackAfterReserving},
			{"three shared holders", agreementStack.showSharedHolders},
			{"search for an ended lease", agreementStack.findAnEndedLease},
			{"preview of a planned freeze", agreementStack.previewAPlannedFreeze},
			{"timed block under a freeze", agreementStack.freezeATimedBlock},
		} {
			t.Run(step.name, func(t *testing.T) {
				b := &browser{t: t, in: signedIn.in, out: signedIn.out}
				b.runStep("problems") // those of a step that has failed
				own := *s
				own.t, own.Stack = t, s.Clone(t)
				step.run(agreementStack{stack: &own, name: name, node: node}, b)
			})
		}
	})
}

// checkResultPage is checkShownPage for the result of a form. Chromium writes a status such as 409 to the console.
func (a agreementStack) checkResultPage(b *browser, name string) {
	b.runStep("problems")
	b.checkShownPage(a.name + "-" + name)
}

// blockWithUnknownOutcome kills a job in the middle of an effect.
func (a agreementStack) blockWithUnknownOutcome(scope string) {
	_ = a.JobCommand(a.node, "run", "--scope", scope, "--holder", "deployment:order", "--",
		"forgeyard", "effect", "--provider", "shop", "--operation", "order", "--key", "key-of-"+scope, "--", "sh", "-c", "kill -9 $$").Run()
	a.waitForOutput("blocked", "explain", scope)
}

func answerOutcome(b *browser, scope, outcome, seen string) {
	b.waitForMatch(scopePage(scope), "It was not done")
	b.runStep("tick", outcome)
	b.runStep("fill", "What did you check?", seen)
}

func (a agreementStack) contradictAnOutcome(first *browser) {
	const scope = "acme/environment:pay"
	a.blockWithUnknownOutcome(scope)
	first.waitForMatch("/blocked", "Check and reopen")
	first.checkShownPage(a.name + "-blocked-one")
	second := a.newSignedInBrowser(first.t, "oncall-2", "desktop")
	answerOutcome(first, scope, "It was not done", "the shop has no order")
	answerOutcome(second, scope, "It was done", "the shop has order 1")
	first.runStep("click", "Record and reopen")
	first.runStep("see", "open again")

	second.runStep("click", "Record and reopen")
	result := second.readPage()
	assert.Regexp(a.t, saysNoChange, result)
	assert.Contains(a.t, result, "oncall-1", "it names who has decided")
	a.checkResultPage(second, "contradiction")
	assert.Regexp(a.t, `oncall-2`, a.mustRun("audit", "--scope", scope), "the contradiction is in the audit log")
}

func (a agreementStack) sendAFormTwice(b *browser) {
	const scope = "acme/environment:twice"
	a.blockWithUnknownOutcome(scope)
	answerOutcome(b, scope, "It was not done", "the shop is empty")
	b.runStep("sendForm", "Record and reopen")
	b.runStep("click", "Record and reopen")
	assert.Regexp(a.t, saysNoChange+`|open again`, b.readPage())
	a.checkResultPage(b, "sent-twice")
	assert.Equal(a.t, 1, strings.Count(a.mustRun("audit", "--scope", scope), "scope-reopened"))
}

func (a agreementStack) goBackAfterReserving(b *browser) {
	const scope = "acme/test-account:qa"
	b.runStep("open", "/reserve")
	b.runStep("fill", "Scope", scope)
	b.runStep("fill", "For how long", "2h")
	b.runStep("click", "Preview")
	b.runStep("click", "Reserve it")
	b.runStep("see", "--reservation")
	b.runStep("back")
	assert.Equal(a.t, "/reserve", b.runStep("run", "location.pathname"), "and not the browser's error page")
	a.checkResultPage(b, "reserve-back")
	assert.Equal(a.t, 1, strings.Count(a.mustRun("reservations"), scope))
}

func (a agreementStack) showSharedHolders(b *browser) {
	holders := []string{"test-1", "test-2", "test-3"}
	for _, id := range holders {
		a.startJob(a.node, "run:"+id, "acme/environment:shared", "--shared")
	}
	b.waitForMatch("/", "test-3|more holder|3 shared")
	table := b.readPart("busy")
	for _, text := range append(holders, "3 shared holders") {
		assert.Contains(a.t, table, text)
	}
	assert.NotContains(a.t, table, "more holder")
	b.checkShownPage(a.name + "-shared-holders")
}

func (a agreementStack) findAnEndedLease(b *browser) {
	const scope = "acme/environment:checkout"
	require.NoError(a.t, a.JobCommand(a.node, "run", "--scope", scope, "--holder", "deployment:pay-41", "--by", "kim", "--", "true").Run())
	b.waitForMatch("/leases?state=ended", "pay-41")
	for _, query := range []string{"pay-41", "kim", "deployment pay-41", "pay*41"} {
		b.runStep("open", "/find?q="+url.QueryEscape(query))
		assert.Contains(a.t, b.readPage(), "checkout", query)
	}
	b.checkShownPage(a.name + "-find-ended")
}

func (a agreementStack) previewAPlannedFreeze(b *browser) {
	start := time.Now().UTC().AddDate(0, 0, 3)
	b.runStep("open", "/freeze")
	b.runStep("fill", "Scopes", "acme/environment:eu-*")
	b.runStep("fill", "From", strings.ToLower(start.Weekday().String())+" 18:00")
	b.runStep("fill", "Until", "2h")
	b.runStep("click", "Preview")
	preview := b.readPage()
	assert.Regexp(a.t, start.Format("Mon")+`.*18:00.*UTC`, preview)
	assert.Regexp(a.t, start.Format(`2006-01-02|2 Jan|Jan\w* 2`), preview)
	b.checkShownPage(a.name + "-freeze-planned")
}

func (a agreementStack) freezeATimedBlock(b *browser) {
	a.cancelWithEightConnections(a.node, prod)
	waiter := a.JobCommand(a.node, "run", "--scope", prod, "--wait", "1h", "--patient", "--holder", "run:hotfix", "--", "true")
	require.NoError(a.t, waiter.Start())
	a.t.Cleanup(func() { _ = waiter.Process.Kill(); _ = waiter.Wait() })
	a.waitForOutput("hotfix", "waiters")
	a.mustRun("freeze", prod, "--new", "--for", "2h", "--reason", "the sale")

	promisesTheBlocksEnd := regexp.MustCompile(`reopens (by itself )?in about (2\d|30) min`)
	for name, path := range map[string]string{"first-page": "/", "scope": scopePage(prod), "job": "/find?q=hotfix"} {
		text := b.waitForMatch(path, "frozen|freeze")
		if name == "first-page" {
			b.runStep("see", "hotfix")
			text = b.readPart("cases") + b.readPart("timed") + b.readPart("busy")
		}
		assert.Regexp(a.t, `(?i)frozen|freeze`, text, name)
		assert.NotRegexp(a.t, promisesTheBlocksEnd, text, name)
		b.checkShownPage(a.name + "-frozen-block-" + name)
	}
}
