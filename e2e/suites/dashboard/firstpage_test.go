package dashboard_test

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
)

const (
	staging  = "acme/environment:staging"
	loadTest = "acme/test-account:load-test"
)

// startTwelveRunners returns them by their number. The last one is uncertain soon, and the one before expires soon.
func (s *stack) startTwelveRunners() map[int]*cluster.Sidecar {
	runners := map[int]*cluster.Sidecar{3: s.startNodeWithHosts()}
	sessions := map[int]cluster.Session{11: shortSession(), 12: quicklyUncertainSession()}
	for i := 1; i <= 12; i++ {
		session, isSpecial := sessions[i]
		if !isSpecial {
			session = steadySession()
		}
		if runners[i] == nil {
			runners[i] = s.startNode(fmt.Sprintf("runner-%d", i), "eu-west-1", session)
		}
	}
	return runners
}

func (s *stack) startUsualJobs(runners map[int]*cluster.Sidecar) {
	s.startJob(runners[1], "deployment:web-412", prod, originFlags("48213", "storefront")...)
	s.startJob(runners[2], "deployment:web-413", prod, originFlags("48220", "search")...)
	s.startJob(runners[8], "deployment:web-415", prod)
	s.startJob(runners[4], "run:migrate-118", "acme/migration:orders", originFlags("48207", "orders")...)
	s.acquireScopes(runners[5], "run:load-75", loadTest)
	s.acquireScopes(runners[6], "run:load-76", loadTest)
	s.acquireScopes(runners[7], "run:load-77", loadTest)
	s.cancelWithEightConnections(runners[3], staging)
	s.startJob(runners[9], "deployment:web-414", staging)
	s.MustRun("token", "create", "--tenant", "acme")
	s.mustRun("freeze", "acme/environment:eu-*", "--until", "48h", "--reason", "no deployments during the sale")
}

// photographPage checks the page, and takes screenshots at the width of a desktop and of a phone.
func (b *browser) photographPage(name, text string) {
	b.t.Helper()
	b.checkPage(name, text)
	for _, width := range []int{1280, 390} {
		b.runStep("photograph", filepath.Join(screenshots, name), width)
	}
}

// bin/screenshots/first-page-incident-1280.png is the picture docs/operate/dashboard.png.
func TestChromiumShowsWhoHoldsAndWhoWaits(t *testing.T) {
	t.Parallel()
	program := findChromium(t)
	timed := map[string]any{"match": staging, "reopen_after": "30m"}
	shared := map[string]any{"match": loadTest, "requirement": "capacity", "capacity": 3}
	s := startStack(t, cluster.Serving{Policy: map[string]any{"version": 1, "rules": []any{timed, shared}}})
	runners := s.startTwelveRunners()
	b := newBrowser(t, program, s)
	b.runStep("begin", true)
	b.runStep("open", "/")
	b.signIn(s.adminToken())
	b.runStep("see", "No scope is held, and no job waits.")

	s.startUsualJobs(runners)
	b.runStep("see", "no deployments during the sale")
	b.photographPage("first-page-calm", "3 scopes are held. 3 jobs wait")
	require.Contains(t, b.readPart("cases"), "Nothing needs you.")
	require.Regexp(t, `(?s)prod.*web-412.*runner-1\s.*\d\d:\d\d.*web-413.*web-415.*load-test.*3 holders.*load-77.*migrate-118`, b.readPart("busy"))
	require.NotContains(t, b.readPart("busy"), "staging")
	require.Contains(t, b.readPart("timed"), "staging reopens at")
	require.NotContains(t, b.readPart("people"), "join token")

	s.acquireScopes(runners[12], "deployment:search-1190", "acme/environment:search")
	s.pauseRepeatedly(runners[12], 2)
	s.sendHangingWrite(s.acquireScopes(runners[11], "deployment:billing-76", billing), "/plans/billing")
	s.waitForOutput("started", "evidence", billing)
	s.startJob(runners[10], "deployment:billing-77", billing, "--patient")
	require.NoError(t, runners[11].Kill())
	b.photographPage("first-page-incident", "1 scope is closed because node runner-11 went silent")

	s.startShards(runners, 200)
	b.photographPage("first-page-shards", "193 more scopes of the kind")
	require.Contains(t, b.readPart("busy"), "migrate-118")

	b.runStep("open", "/audit")
	require.Contains(t, b.runStep("run", "document.body.innerText"), "made a join token")
	host, err := os.Hostname()
	require.NoError(t, err)
	b.runStep("open", "/node?n=runner-1")
	require.Regexp(t, `Host\s+`+host, b.readPart("node"))
}

func (s *stack) startShards(runners map[int]*cluster.Sidecar, count int) {
	for i := range count {
		s.acquireScopes(runners[1+i%4], "controller:indexer", fmt.Sprintf("acme/custom:shard-%03d", i))
	}
}
