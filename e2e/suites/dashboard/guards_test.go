package dashboard_test

import (
	"bufio"
	"net/http"
	"net/url"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
)

func pagePaths() []string {
	return []string{
		"/", "/find?q=o", "/scope?s=" + prod, "/leases", "/leases?state=ended", "/leases?as=csv", "/waiting", "/blocked", "/reservations", "/calls", "/nodes",
		"/node?n=node-a", "/audit", "/audit?by=everybody", "/audit?as=text", "/authority", "/legend", "/force-release?s=" + prod,
		"/open-unchecked?s=" + billing, "/scope?s=" + billing, "/freeze?on=acme/*", "/reserve", "/revoke?n=node-a", "/scope?s=" + prod + "&at=now", "/sites", "/devices",
	}
}

func TestEveryPageNeedsASession(t *testing.T) {
	t.Parallel()
	s := startStack(t, cluster.Serving{})
	s.acquireScopes(s.startNode("node-a", "", steadySession()), "deployment:web-6", prod)
	v := s.newVisitor()
	for _, path := range append(pagePaths(), sitePages()...) {
		p := v.open(path)
		require.Equal(t, "/sign-in", p.URL.Path, path)
		require.Equal(t, path, p.Value("next"))
		require.Contains(t, p.Header.Get("Content-Security-Policy"), "default-src 'none'")
		require.NotContains(t, p.Header.Get("Content-Security-Policy"), "unsafe")
	}
	require.Equal(t, http.StatusForbidden, v.open("/events").Status)
	refused := v.press(v.open("/leases"), "Sign in", "token", "guessed")
	require.Equal(t, http.StatusForbidden, refused.Status)
	require.NotContains(t, refused.HTML, "guessed")
	for next, want := range map[string]string{"/leases?q=web": "/leases?q=web", "//other.example/": "/", `/\other.example`: "/", "https://other.example/": "/"} {
		require.Equal(t, v.Base+want, v.press(refused, "Sign in", "token", s.adminToken()+"\r\n", "next", next).URL.String())
	}
	require.Equal(t, "/sign-in", v.press(v.open("/legend"), "Sign out").URL.Path)
	require.Equal(t, "/sign-in", v.open("/").URL.Path)
}

func TestARemovedTokenEndsItsSessionAndItsEvents(t *testing.T) {
	t.Parallel()
	s := startStack(t, cluster.Serving{})
	v := s.signInAs("developer")
	resp, err := v.HTTP.Get(v.Base + "/events")
	require.NoError(t, err)
	defer resp.Body.Close()
	events := bufio.NewScanner(resp.Body)
	require.True(t, events.Scan())
	require.Equal(t, "event: changed", events.Text())

	others := operatorConfig(s.adminToken())
	others["tokens"] = others["tokens"].([]any)[:1]
	require.NoError(t, s.Authority.Reconfigure("people", others))
	var rest []string
	for events.Scan() {
		rest = append(rest, events.Text())
	}
	require.Contains(t, rest, "event: ended")
	require.Equal(t, "/sign-in", v.open("/").URL.Path)

	require.NoError(t, s.Authority.Reconfigure("people", operatorConfig(s.adminToken())))
	s.signInAs("developer")
	require.Equal(t, "/sign-in", v.open("/").URL.Path, "the token is back, and its old session is not")
}

func TestADecisionFromAnotherSiteIsRefused(t *testing.T) {
	t.Parallel()
	s := startStack(t, cluster.Serving{})
	s.acquireScopes(s.startNode("node-a", "", steadySession()), "deployment:web-6", prod)
	v := s.signInAs("oncall-1")
	action, fields, err := v.open("/force-release?s=" + prod).Form("End web-6")
	require.NoError(t, err)
	fields.Set("reason", "hangs")
	fields.Set("holder", "web-6")

	foreign, err := v.NewPost(t.Context(), action, fields)
	require.NoError(t, err)
	foreign.Header.Set("Sec-Fetch-Site", "same-site")
	foreign.Header.Set("Origin", "https://ci.example.com")
	require.Equal(t, http.StatusForbidden, v.requirePage(v.Do(foreign)).Status)
	other := s.signInAs("oncall-2")
	require.Equal(t, http.StatusForbidden, other.requirePage(other.Post(t.Context(), action, fields)).Status, "the secret of another session")
	require.Equal(t, http.StatusOK, v.open(action+"&"+fields.Encode()).Status)
	require.NotContains(t, s.mustRun("audit", prod), "force-released")

	require.Equal(t, "/scope", v.requirePage(v.Post(t.Context(), action, fields)).URL.Path)
	require.Contains(t, v.requirePage(v.Post(t.Context(), action, fields)).Text(), "sent before")
	require.Equal(t, 1, strings.Count(s.mustRun("audit", prod, "--action", "force-released"), "hangs"))
}

func TestFC84_AForceReleaseAfterTheHolderChangedEndsNothing(t *testing.T) {
	t.Parallel()
	s := startStack(t, cluster.Serving{})
	node, v := s.startNode("node-a", "", steadySession()), s.signInAs("oncall-1")
	old := s.acquireScopes(node, "deployment:web-6", prod)
	form := v.open("/force-release?s=" + prod)

	mistyped := v.press(form, "End web-6", "reason", "it hangs", "holder", "web-7")
	require.Equal(t, http.StatusBadRequest, mistyped.Status)
	require.Contains(t, mistyped.Text(), `Nothing was changed. Holder "web-7": must be web-6.`)
	require.Contains(t, mistyped.HTML, ">it hangs</textarea>")
	require.Equal(t, http.StatusBadRequest, v.press(form, "End web-6", "reason", " ", "holder", "web-6").Status)

	_, err := node.Local().Release(t.Context(), old.GetHoldKey())
	require.NoError(t, err)
	s.acquireScopes(node, "deployment:web-6", prod) // the same name, with the next epoch
	require.Contains(t, v.press(form, "End web-6", "reason", "it hangs", "holder", "web-6").Text(), "Nothing was ended.")
	require.Contains(t, s.mustRun("leases"), " live ")
}

func TestAForceReleaseByTwoPeopleIsOnTheFirstPage(t *testing.T) {
	t.Parallel()
	s := startStack(t, cluster.Serving{Policy: map[string]any{"version": 1, "rules": []any{map[string]any{"match": prod, "force_release_people": 2}}}})
	s.acquireScopes(s.startNode("node-a", "", steadySession()), "deployment:web-6", prod)
	first, second := s.signInAs("oncall-1"), s.signInAs("oncall-2")
	require.Contains(t, first.open("/revoke?n=node-a").Text(), "A force release needs two operators for "+prod)
	asked := first.press(first.open("/force-release?s="+prod), "End web-6", "reason", "hangs", "holder", "web-6")
	require.Contains(t, asked.Text(), "It needs a second operator")
	require.Contains(t, s.mustRun("leases"), " live ")

	request := second.click(second.waitForText("/", "oncall-1 needs a second operator"), "See the request")
	second.press(second.click(request, "Approve it"), "End web-6", "reason", "agreed", "holder", "web-6")
	require.Contains(t, s.mustRun("audit", prod, "--action", "force-released"), "agreed (requested by person:oncall-1: hangs)")
}

// startTroubledStack starts a stack with a holder, a waiter, a blocked scope and a freeze, all with this text.
func startTroubledStack(t *testing.T, text string) *stack {
	s := startStack(t, cluster.Serving{})
	node := s.startNode("node-a", "", steadySession())
	s.startJob(node, "deployment:<b>web-6", prod, "--by", "<b>shop")
	s.startJob(node, "deployment:web-7", prod, "--scope", "acme/custom:other")
	_ = s.JobCommand(node, "run", "--scope", billing, "--", "forgeyard", "effect", "--provider", "plans", "--operation", "<b>apply", "--", "sh", "-c", "kill -9 $$").Run()
	s.mustRun("freeze", "acme/device:*", "--until", "2h", "--reason", text)
	s.signInAs("oncall-1").waitForText("/", "closed")
	return s
}

func TestTextsOfUsersStayText(t *testing.T) {
	t.Parallel()
	s := startTroubledStack(t, "<b>one\ntwo\u202eowt\u200b")
	v := s.signInAs("oncall-1")
	v.waitForText("/reservations", `<b>one two\u202eowt\u200b`)
	for _, path := range pagePaths() {
		p := v.open(path)
		require.Equal(t, http.StatusOK, p.Status, path)
		require.NotContains(t, p.HTML, "one\ntwo", path)
		require.False(t, strings.ContainsAny(p.HTML, "\u202e\u200b"), path)
		if strings.HasPrefix(p.Header.Get("Content-Type"), "text/html") {
			require.NotRegexp(t, `<b>(one|web-6|shop|apply)`, strings.ReplaceAll(p.HTML, "<b>&lt;", ""), path)
		}
	}
	require.Contains(t, v.open("/find?q="+url.QueryEscape("<b>\u202e")).Text(), `<b>\u202e`)
}

func TestI10_APageShowsNothingOfAnotherTenant(t *testing.T) {
	t.Parallel()
	v := startTroubledStack(t, "secret plans").signInAs("stranger")
	for _, path := range pagePaths() {
		p := v.open(path)
		for _, name := range []string{"web-6", "web-7", "secret plans", "apply", "node-a", "acme"} {
			if !strings.Contains(path, name) {
				require.NotContains(t, p.Text(), name, path)
			}
		}
	}
	require.Equal(t, strings.ReplaceAll(v.open(scopePage(prod)).Text(), "prod", "none"), v.open(scopePage("acme/environment:none")).Text())
}
