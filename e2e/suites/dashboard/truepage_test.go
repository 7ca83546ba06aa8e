package dashboard_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
)

func TestChromiumHoldsBackOnlyATouchedForm(t *testing.T) {
	t.Parallel()
	findChromium(t)
	s := startStack(t, cluster.Serving{Policy: policyOf(map[string]any{"match": prod, "reopen_after": "30m"})})
	node := s.startNodeWithHosts()
	s.signInAs("oncall-1")
	b := s.newSignedInBrowser(t, "oncall-1", "desktop")
	showBlocked := func(scope string) {
		s.cancelWithEightConnections(node, scope)
		b.waitForMatch(scopePage(scope), "What did you check")
	}
	reopen := func(scope string) { s.mustRun("reopen", scope, "--seen", "nothing runs") }

	showBlocked(prod)
	reopen(prod)
	b.runStep("see", "is free")
	require.Contains(t, b.readPart("clock"), "as of")

	showBlocked(billing)
	b.runStep("fill", "What did you check?", "half a sentence")
	reopen(billing)
	b.checkPage("scope-held-back", "This page has changed")
	require.Contains(t, b.readPart("clock"), "not live")

	b.runStep("run", `document.querySelector("[data-live=clock] a").firstChild.data = "as of "`)
	b.runStep("sendForm", "Sign out")
	b.runStep("see", "not live")
	require.Equal(t, "half a sentence", b.runStep("run", `document.querySelector("[name=seen]").value`))
}

func TestChromiumKeepsASelectionAndShowsAnAlarm(t *testing.T) {
	t.Parallel()
	findChromium(t)
	s := startStack(t, cluster.Serving{})
	table := &liveTable{stack: s, node: s.startNode("node-a", "", steadySession()), holdKeys: map[string]string{}}
	table.addRow("bravo")
	s.signInAs("oncall-1")
	b := s.newSignedInBrowser(t, "oncall-1", "desktop")
	b.runStep("see", "job-of-bravo")

	b.runStep("run", `find("of-bravo")`)
	table.addRow("alpha")
	b.runStep("see", "job-of-alpha")
	require.Equal(t, "of-bravo", b.runStep("run", "getSelection().toString()"))

	b.runStep("run", `document.styleSheets[0].insertRule(".cases li { min-height: 330px }")`) // as with many scopes
	b.runStep("hover", holderLink("bravo"))
	s.killJobDuringWrite(table.node, "deployment:dead", billing)
	b.runStep("see", "1 problem")
	require.Equal(t, "true", b.runStep("run", `document.querySelector(".cases li").getBoundingClientRect().top >= 0`))
}

func TestChromiumSaysWhenThePageOfAJobIsOutdated(t *testing.T) {
	t.Parallel()
	findChromium(t)
	s := startStack(t, cluster.Serving{})
	s.acquireScopes(s.startNode("node-a", "", steadySession()), "deployment:web-6", prod)
	frozen := s.startNode("node-b", "", shortSession())
	s.startJob(frozen, "deployment:web-7", prod)
	t.Cleanup(func() { _ = frozen.Kill() }) // ends the job, which still waits
	s.signInAs("oncall-1")
	b := s.newSignedInBrowser(t, "oncall-1", "desktop")
	b.waitForMatch(scopePage(prod), "web-7")
	b.runStep("click", "deployment web-7")
	b.runStep("see", "Until when?")

	require.NoError(t, frozen.Pause())
	b.runStep("see", "If the job still runs")
	require.NoError(t, frozen.Resume())
	b.checkPage("job-waits-again", "web-7 waits again")

	require.NoError(t, s.Authority.Stop())
	b.runStep("see", "not live since")
}
