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
	s := start(t, cluster.Serving{Policy: policyOf(poolRule())})
	node, gone := s.node("node-a", "", steady()), s.node("node-b", "", mortal())
	s.hold(node, "run:stays", pool)
	s.hold(gone, "run:lost", pool)
	for range 5 {
		require.NoError(t, s.command(node, "run", "--scope", pool, "--holder", "run:quick", "--", "true").Run())
	}
	require.NoError(t, gone.Kill())
	s.until(pool, "blocked")

	listed := s.mustRun("blocked")
	require.Contains(t, listed, "run:lost")
	require.NotContains(t, listed, "nothing under way")
	page := s.as("oncall-1").open(scopePage(pool)).Text()
	require.Contains(t, page, "run lost on node-b: node lost")
	require.Contains(t, page, "run stays holds it now")
}

func TestTheFormForOneHolderShowsOnlyTheRequestsForIt(t *testing.T) {
	t.Parallel()
	s := start(t, cluster.Serving{Policy: policyOf(poolRule())})
	node, first, second := s.node("node-a", "", steady()), s.as("oncall-1"), s.as("oncall-2")
	formOf := func(holder string) string {
		return "/force-release?s=" + pool + "&epoch=" + strconv.FormatUint(s.hold(node, holder, pool).GetEpoch(), 10)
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
	s := start(t, cluster.Serving{})
	node, v := s.node("node-a", "", steady()), s.as("oncall-1")
	for i, name := range [][2]string{{"web\u200b6", `web\u200b6`}, {"web  6 ", "web 6"}, {"##[web]", `##\x5bweb]`}} {
		scope := services(3)[i]
		s.hold(node, "deployment:"+name[0], scope)
		form := v.open("/force-release?s=" + scope)
		require.Contains(t, form.Text(), "the holder that you end: "+name[1])
		require.Regexp(t, "^"+regexp.MustCompile(`pattern="(.*?)"`).FindStringSubmatch(form.HTML)[1]+"$", name[1], "what the browser lets through")
		require.Equal(t, "/scope", v.press(form, "End ", "reason", "hangs", "holder", name[1]).URL.Path)
	}
}

func TestAFreezeThatIsSentTwiceDoesNotInviteAThirdTry(t *testing.T) {
	t.Parallel()
	s := start(t, cluster.Serving{})
	v := s.as("oncall-1")
	form := v.open("/freeze?on=acme/*")
	v.press(form, "Freeze 0", "until", "2h", "reason", "sale")
	again := v.press(form, "Freeze 0", "until", "2h", "reason", "sale") // 2h is another time by now
	require.Contains(t, again.Text(), "This form was sent before.")
	require.Equal(t, 1, strings.Count(s.mustRun("reservations"), "sale"))
}

func TestALinkLeadsToTheNodeOfItsTenant(t *testing.T) {
	t.Parallel()
	const foreign = "globex/environment:prod"
	s := start(t, cluster.Serving{})
	s.hold(s.node("node-a", "", steady()), "deployment:web-6", prod)
	s.opts.Dir += "/namesake"
	s.hold(s.sidecar(cluster.SidecarConfig{Node: "node-a", Tenants: []string{"globex"}, Session: steady()}), "deployment:web-7", foreign)
	v := s.as("oncall-1")
	v.sees("/leases", foreign)
	for _, path := range []string{scopePage(foreign), "/leases?q=globex"} {
		require.Contains(t, v.click(v.open(path), "node-a").Text(), "Tenant globex", path)
	}
	require.Equal(t, http.StatusNotFound, v.open("/revoke?n=node-a&t=initech").Status)
}

func TestI10_APageNamesNoPersonAndNoScopeThatIsHidden(t *testing.T) {
	t.Parallel()
	const why = "it writes to globex/environment:secret"
	s := start(t, cluster.Serving{Policy: policyOf(poolRule())})
	s.hold(s.node("node-a", "", steady()), "run:one", pool)
	s.node("node-b", "", steady())
	v, developer := s.as("oncall-1"), s.as("developer")
	v.press(v.open("/force-release?s="+pool), "End one", "reason", why, "holder", "one")
	s.mustRun("nodes", "revoke", "node-b", "--reason", why)

	developer.sees("/node?n=node-b", "it writes to")
	for _, p := range developer.walk() {
		require.NotContains(t, p.HTML, "globex", p.URL)
	}
	require.NotContains(t, developer.open("/force-release?s="+pool).HTML, "globex")
	explained := developer.asScript(tokenOf("developer"), "/v1/concurrency/scopes/"+url.PathEscape(pool)).HTML
	require.Contains(t, explained, "it writes to")
	require.NotContains(t, explained, "globex")

	require.Contains(t, developer.open("/freeze?on=acme/*").Text(), "oncall-2")
	require.NotContains(t, developer.open("/freeze?on=globex/*").Text(), "stranger")
}
