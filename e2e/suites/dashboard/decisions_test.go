package dashboard_test

import (
	"net/http"
	"net/url"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/shared/lease"
)

func TestAClosedScopeNamesWhoLeftItAndWhoStillHoldsIt(t *testing.T) {
	t.Parallel()
	s := startStack(t, cluster.Serving{Policy: policyOf(poolRule())})
	node, gone := s.startNode("node-a", "", steadySession()), s.startNode("node-b", "", shortSession())
	s.acquireScopes(node, "run:stays", pool)
	s.acquireScopes(gone, "run:lost", pool)
	for range 5 {
		require.NoError(t, s.JobCommand(node, "run", "--scope", pool, "--holder", "run:quick", "--", "true").Run())
	}
	require.NoError(t, gone.Kill())
	s.waitForOutput(pool, "blocked")

	listed := s.mustRun("blocked")
	require.Contains(t, listed, "run:lost")
	require.NotContains(t, listed, "nothing under way")
	page := s.signInAs("oncall-1").open(scopePage(pool)).Text()
	require.Contains(t, page, "run lost on node-b: node lost")
	require.Contains(t, page, "run stays holds it now")
}

func TestTheFormForOneHolderShowsOnlyTheRequestsForIt(t *testing.T) {
	t.Parallel()
	s := startStack(t, cluster.Serving{Policy: policyOf(poolRule())})
	node := s.startNode("node-a", "", steadySession())
	first := s.signInAs("oncall-1")
	second := s.signInAs("oncall-2")
	formOf := func(holder string) string {
		return "/force-release?s=" + pool + "&epoch=" + strconv.FormatUint(s.acquireScopes(node, holder, pool).GetEpoch(), 10)
	}
	one, other := formOf("run:one"), formOf("run:other")
	longest := strings.Repeat("x", lease.MaxReason)
	first.press(first.open(one), "End one", "reason", longest, "holder", "one")

	require.NotContains(t, second.open(other).Text(), "has requested it")
	require.Contains(t, second.open(other).Text(), "Leases that continue one")
	require.Contains(t, second.open(one).Text(), "oncall-1 has requested it")
	require.Equal(t, http.StatusOK, second.press(second.open(one), "End one", "reason", longest, "holder", "one").Status)
	require.Contains(t, s.mustRun("audit", pool, "--action", "force-released"), "requested by")
}

func TestAPersonConfirmsAHolderByTheNameThatThePageShows(t *testing.T) {
	t.Parallel()
	s := startStack(t, cluster.Serving{})
	node, v := s.startNode("node-a", "", steadySession()), s.signInAs("oncall-1")
	for i, name := range [][2]string{{"web\u200b6", `web\u200b6`}, {"web  6 ", "web 6"}, {"##[web]", `##\x5bweb]`}} {
		scope := serviceScopes(3)[i]
		s.acquireScopes(node, "deployment:"+name[0], scope)
		form := v.open("/force-release?s=" + scope)
		require.Contains(t, form.Text(), "the holder that you end: "+name[1])
		require.Regexp(t, "^"+regexp.MustCompile(`pattern="(.*?)"`).FindStringSubmatch(form.HTML)[1]+"$", name[1], "what the browser lets through")
		require.Equal(t, "/scope", v.press(form, "End ", "reason", "hangs", "holder", name[1]).URL.Path)
	}
}

func TestAFreezeThatIsSentTwiceDoesNotInviteAThirdTry(t *testing.T) {
	t.Parallel()
	s := startStack(t, cluster.Serving{})
	v := s.signInAs("oncall-1")
	form := v.open("/freeze?on=acme/*&until=2h")
	v.press(form, "Freeze 0", "until", "2h", "reason", "sale")
	again := v.press(form, "Freeze 0", "until", "2h", "reason", "sale") // 2h is another time by now
	require.Contains(t, again.Text(), "This form was sent before.")
	require.Equal(t, 1, strings.Count(s.mustRun("reservations"), "sale"))
}

func TestALinkLeadsToTheNodeOfItsTenant(t *testing.T) {
	t.Parallel()
	const foreign = "globex/environment:prod"
	s := startStack(t, cluster.Serving{})
	s.acquireScopes(s.startNode("node-a", "", steadySession()), "deployment:web-6", prod)
	s.Dir += "/namesake"
	s.acquireScopes(s.startSidecar(cluster.SidecarConfig{Node: "node-a", Tenants: []string{"globex"}, Session: steadySession()}), "deployment:web-7", foreign)
	v := s.signInAs("oncall-1")
	v.waitForText("/leases", foreign)
	for _, path := range []string{scopePage(foreign), "/leases?q=globex"} {
		require.Contains(t, v.click(v.open(path), "node-a").Text(), "Tenant globex", path)
	}
	require.Equal(t, http.StatusNotFound, v.open("/revoke?n=node-a&t=initech").Status)
}

func TestI10_APageNamesNoPersonAndNoScopeThatIsHidden(t *testing.T) {
	t.Parallel()
	const why = "it writes to globex/environment:secret"
	s := startStack(t, cluster.Serving{Policy: policyOf(poolRule())})
	s.acquireScopes(s.startNode("node-a", "", steadySession()), "run:one", pool)
	s.startNode("node-b", "", steadySession())
	v, developer := s.signInAs("oncall-1"), s.signInAs("developer")
	v.press(v.open("/force-release?s="+pool), "End one", "reason", why, "holder", "one")
	s.mustRun("nodes", "revoke", "node-b", "--reason", why)

	developer.waitForText("/node?n=node-b", "it writes to")
	for _, p := range developer.crawlPages() {
		require.NotContains(t, p.HTML, "globex", p.URL)
	}
	require.NotContains(t, developer.open("/force-release?s="+pool).HTML, "globex")
	explained := developer.asScript(tokenOf("developer"), "/v1/concurrency/scopes/"+url.PathEscape(pool)).HTML
	require.Contains(t, explained, "it writes to")
	require.NotContains(t, explained, "globex")

	require.Contains(t, developer.open("/freeze?on=acme/*").Text(), "oncall-2")
	require.NotContains(t, developer.open("/freeze?on=globex/*").Text(), "stranger")
}
