package dashboard_test

import (
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
)

// Each test reads the plainest case of a text that could claim more than the records say.

func TestQueue_ClaimsNoReplacement(t *testing.T) {
	t.Parallel()
	s := startStack(t, cluster.Serving{})
	node := s.startNode("node-a", "", steadySession())
	s.acquireScopes(node, "run:first", prod)
	s.startJob(node, "run:second", prod)
	require.NotRegexp(t, "replaced|passed", s.signInAs("developer").waitForText(scopePage(prod), "1st run second").Text())
}

func TestLists_SayHeldAndKeepTheHolderOnAPhone(t *testing.T) {
	t.Parallel()
	s := startStack(t, cluster.Serving{})
	node, v := s.startNode("node-a", "", steadySession()), s.signInAs("developer")
	s.acquireScopes(node, "run:first", prod)
	s.startJob(node, "run:second", prod)
	for _, path := range []string{"/leases", "/leases?state=owned", "/scopes", "/waiting", "/node?n=node-a"} {
		p := v.waitForText(path, "run first")
		require.Contains(t, p.HTML, `>held</span>`, path)
		require.NotContains(t, p.Text(), "owned", path)
		require.NotRegexp(t, `class="w">(<a [^>]*>)?run first`, p.HTML, "%s: a phone hides the class w", path)
	}
}

func TestBlockedScope_NamesTheHeaderOnlyForAProxiedWrite(t *testing.T) {
	t.Parallel()
	s := startStack(t, cluster.Serving{})
	unavailable := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/plans/raw" {
			panic(http.ErrAbortHandler)
		}
		w.WriteHeader(http.StatusServiceUnavailable)
	}))
	t.Cleanup(unavailable.Close)
	s.target = unavailable.URL
	node, v := s.startNodeWithRawProvider(), s.signInAs("oncall-1")
	require.Error(t, s.runScript(node, "deployment:raw", prod, rawWrite))
	_ = s.runScript(node, "deployment:proxied", billing, proxiedWrite) // the state of the scope says it

	v.waitForText(scopePage(billing), "It was sent with its epoch in the header Fencing-Token")
	require.NotContains(t, v.waitForText(scopePage(prod), "check that none of its work still runs").Text(), "Fencing-Token")
}

func TestBlocked_NamesAnUnknownWriteOnlyWhereThereIsOne(t *testing.T) {
	t.Parallel()
	s := startStack(t, cluster.Serving{})
	node, v := s.startNode("node-a", "", steadySession()), s.signInAs("oncall-1")
	require.Error(t, s.runScript(node, "deployment:killed", prod, "kill -9 $$"))
	v.waitForText("/", "1 scope is closed because a command was killed")

	s.killJobDuringWrite(node, "deployment:writer", billing)
	both := v.waitForText("/blocked", "1 scope: the outcome of a write is unknown.")
	require.Contains(t, both.Text(), "1 scope: a command was killed.")

	command := regexp.MustCompile(`(?m)^\w{26}`).FindString(s.mustRun("evidence", prod))
	s.mustRun("reconcile", prod, "--reason", "looking")
	s.mustRun("resolve", prod, "--effect", command, "--outcome", "failed", "--seen", "nothing was applied")
	v.waitForText("/blocked", "1 scope: a job ended uncleanly.")
}

func TestFailedReset_IsNamedAsTheCause(t *testing.T) {
	t.Parallel()
	s := startStack(t, cluster.Serving{})
	node := s.startSidecar(cluster.SidecarConfig{
		Node:    "node-a",
		Session: steadySession(),
		Cleaning: []cluster.Cleaning{
			{Match: broken, Command: []string{"false"}, Timeout: time.Hour},
		},
	})
	_ = s.runScript(node, "run:tests", broken, "true") // the state of the scope says it
	v := s.signInAs("oncall-1")
	v.waitForText("/blocked", "1 scope: a reset failed.")
	require.NotContains(t, v.waitForText("/", "closed because a reset failed").Text(), "contradict")
}

func TestEndedLease_StillSaysThatItBlockedItsScopeAfterAReopen(t *testing.T) {
	t.Parallel()
	s := startStack(t, cluster.Serving{})
	node, v := s.startNode("node-a", "", steadySession()), s.signInAs("oncall-1")
	require.NoError(t, s.runScript(node, "deployment:clean", prod, proxiedWrite))
	require.NoError(t, s.runScript(node, "deployment:unclean", prod, proxiedWrite+`; forgeyard effect --provider plans --operation apply -- sh -c 'kill -9 $$'; true`))

	form := v.waitForText(scopePage(prod), "Three steps to open it")
	v.press(form, "Reopen prod", "seen", "nothing was applied")
	for _, path := range []string{scopePage(prod), "/leases?state=ended"} {
		text := v.open(path).Text()
		require.Equal(t, 1, strings.Count(text, "blocked the scope"), "%s: %s", path, text)
	}
	require.Regexp(t, `unclean .*released, blocked the scope`, s.mustRun("leases", "--ended"))
	require.Regexp(t, `unclean .*released, blocked the scope`, s.mustRun("explain", prod))
}

func TestDrain_WithoutAnEndDoesNotReadAsLifted(t *testing.T) {
	t.Parallel()
	s := startStack(t, cluster.Serving{})
	s.mustRun("drain", drained, "--cause", "other", "--note", "no cable")
	v := s.signInAs("developer")
	for _, path := range []string{"/", "/reservations"} {
		require.NotContains(t, v.waitForText(path, "further notice").Text(), "is lifted", path)
	}
}

func TestPreviews_CountTheLockDelayOfTheScope(t *testing.T) {
	t.Parallel()
	s := startStack(t, cluster.Serving{Policy: policyOf(map[string]any{"match": prod, "lock_delay": "10m"})})
	s.acquireScopes(s.startNode("node-a", "", steadySession()), "run:first", prod)
	v := s.signInAsAdmin()
	require.Regexp(t, `after about 1\d min`, v.open("/force-release?s="+prod).Text())
	require.Regexp(t, `within 1\d min`, v.waitForText("/revoke?n=node-a", "1 lease ends").Text())
}
