package dashboard_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
)

func TestChromiumShowsThatATimedBlockNeedsNobody(t *testing.T) {
	t.Parallel()
	program := findChromium(t)
	rule := map[string]any{"match": prod, "reopen_after": "30m"}
	s := startStack(t, cluster.Serving{Policy: map[string]any{"version": 1, "rules": []any{rule}}})
	node := s.startNodeWithHosts()
	s.cancelWithEightConnections(node, prod)
	s.cancelWithEightConnections(node, billing)
	waiter := s.JobCommand(node, "run", "--scope", prod, "--wait", "1h", "--holder", "run:hotfix", "--", "true")
	require.NoError(t, waiter.Start())
	t.Cleanup(func() { _ = waiter.Wait() }) // the context of the test ends it
	s.waitForOutput("hotfix", "waiters")

	s.signInAs("oncall-1")
	b := newBrowser(t, program, s)
	b.runStep("begin", true)
	b.runStep("open", "/")
	b.signIn(tokenOf("oncall-1"))
	b.visitPage("/blocked", "blocked-timed", "1 scope has a timed block")
	b.visitPage(scopePage(prod), "scope-timed", "It reopens by itself in about")
	b.runStep("see", "reopen_after: 30m0s")
	b.runStep("click", "What its job sees")
	b.runStep("see", "the block ends by itself at")
	require.NotContains(t, b.runStep("run", "document.body.innerText"), "operator")
	b.visitPage("/", "overview-timed", "Needs you")
	needsYou := b.readPart("cases")
	require.Contains(t, needsYou, "billing")
	require.NotContains(t, needsYou, "prod")
	timed := b.readPart("timed")
	require.Regexp(t, `(?s)prod reopens at (\w+ )?\d\d:\d\d, 1 job waits\..*web-6.*runner-3.*run hotfix`, timed)
	menu := b.readPart("nav")
	require.Regexp(t, `Needs you\s+1\s`, menu)
	require.Regexp(t, `Blocked\s+2\s`, menu)
}
