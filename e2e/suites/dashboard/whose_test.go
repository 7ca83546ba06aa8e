package dashboard_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
)

// requireJobOf waits until a page links to the CI job with this number, and names its user.
func (v visitor) requireJobOf(path, run, user string) {
	v.t.Helper()
	p := v.waitForText(path, "CI job of "+user)
	require.Contains(v.t, p.HTML, `/runs/`+run+`" rel="noreferrer" target="_top">CI job</a> of `+user, path)
}

func TestLists_SayWhoseJobHoldsAndWaits(t *testing.T) {
	t.Parallel()
	const rack = "acme/device:rack-1"
	s := startStack(t, cluster.Serving{More: deviceInventory()})
	node := s.startNode("node-a", "", steadySession())
	v := s.signInAsAdmin()
	s.startJob(node, "run:tests-555", rack, originFlags("1", "ada")...)
	s.startJob(node, "run:tests-556", rack, originFlags("2", "bob")...)

	withBoth := []string{
		"/devices", "/waiting", "/find?q=tests-55", "/find?q=tests-556", scopePage(rack), scopePage(rack) + "&at=now",
		"/force-release?s=" + rack, "/revoke?n=node-a",
	}
	for _, path := range withBoth {
		v.requireJobOf(path, "1", "ada")
		v.requireJobOf(path, "2", "bob")
	}
	for _, path := range []string{"/leases", "/scopes", "/node?n=node-a"} {
		v.requireJobOf(path, "1", "ada")
	}

	v.press(v.open("/force-release?s="+rack), "End tests-555", "reason", "hangs", "holder", "tests-555")
	for _, path := range []string{"/", "/audit", "/leases?state=ended"} {
		v.requireJobOf(path, "1", "ada")
	}
}

func TestBlockedScope_SaysWhoseJobItWasAndTheReasonOnce(t *testing.T) {
	t.Parallel()
	s := startStack(t, cluster.Serving{})
	v := s.signInAs("oncall-1")
	s.cancelWithEightConnections(s.startNodeWithHosts(), prod)
	for _, path := range []string{"/", "/blocked", "/calls", scopePage(prod)} {
		v.requireJobOf(path, "48190", "storefront")
	}

	p := v.open(scopePage(prod))
	require.Contains(t, p.HTML, `<p class="lead">is blocked until an operator has checked it.</p>`)
	require.Equal(t, 1, strings.Count(p.Text(), "was cancelled during"), p.Text())
	require.Contains(t, p.HTML, `>https://ci.example.com/runs/48190</a>`)
	require.NotRegexp(t, `[0-9A-Z]{26}`, p.Text())
}

// The command was killed with its runner, so neither the time nor the return of the node reopens the scope.
func TestDeadRunner_NoPagePromisesAReopening(t *testing.T) {
	t.Parallel()
	s := startStack(t, cluster.Serving{Policy: policyOf(map[string]any{"match": prod, "reopen_after": "30m"})})
	dying := s.startNode("node-a", "", shortSession())
	v := s.signInAs("oncall-1")
	s.startJob(dying, "run:deploy", prod, "--no-grace")
	s.startJob(s.startNode("node-b", "", steadySession()), "run:hotfix", prod, "--patient")
	require.NoError(t, dying.Kill())
	v.waitForText("/blocked", "1 scope is closed.")
	for _, path := range []string{"/", "/blocked", "/waiting", "/find?q=hotfix", "/node?n=node-a", scopePage(prod)} {
		require.NotRegexp(t, "by itself|by themselves|forgeyard concurrency", v.open(path).Text(), path)
	}
}
