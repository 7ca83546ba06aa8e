package dashboard_test

import (
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/e2e/web"
	"github.com/forgeyard/concurrency/shared/guard/signed"
)

const (
	europe = "acme/environment:eu-*"
	berlin = "acme/environment:eu-berlin"
)

// asSite returns the sections that make an authority a site.
func asSite(t testing.TB, name string) map[string]any {
	key, err := signed.NewKeyFile()
	require.NoError(t, err)
	file := filepath.Join(t.TempDir(), "site.pem")
	require.NoError(t, os.WriteFile(file, key, 0o600))
	return map[string]any{"site": map[string]any{"name": name, "key_file": file, "down_for": "10s"}}
}

// withWest starts the site west, whose holders are silent soon, and lets it join the site east.
func (s *stack) withWest() *stack {
	west := startStack(s.t, cluster.Serving{More: asSite(s.t, "west"), Timing: map[string]any{"sweep": "200ms", "max_ttl": "5s", "lock_delay": "1s"}})
	s.retryCommand("sites", "add", "west", "https://"+west.Authority.OperatorAPI, "--code", west.siteCode())
	west.retryCommand("sites", "join", "east", "https://"+s.Authority.OperatorAPI, s.siteCode())
	return west
}

// retryCommand repeats a command until it succeeds: a replica that was paused refuses for a moment.
func (s *stack) retryCommand(args ...string) {
	s.t.Helper()
	require.EventuallyWithT(s.t, func(t *assert.CollectT) {
		out, err := s.OperatorCommand(args...).CombinedOutput()
		assert.NoError(t, err, "%s", out)
	}, waitTimeout, often)
}

// siteCode reads the code of a site from its page.
func (s *stack) siteCode() string {
	codes := regexp.MustCompile(`\w{8}-\w{8}-\w{8}`).FindAllString(s.signInAs("oncall-1").open("/sites").Text(), -1)
	require.NotEmpty(s.t, codes)
	return codes[len(codes)-1] // after those of the others
}

func (s *stack) signInAsAdmin() visitor {
	v := s.newVisitor()
	require.NoError(s.t, v.SignIn(s.t.Context(), s.adminToken()))
	return v
}

func domainPagePath(page, pattern string) string { return page + "?d=" + url.QueryEscape(pattern) }

// pressUntilText presses a button until the answer has a text.
func (v visitor) pressUntilText(text string, form *web.Page, label string, values ...string) (p *web.Page) {
	v.t.Helper()
	require.EventuallyWithT(v.t, func(t *assert.CollectT) {
		p = v.press(form, label, values...)
		assert.Contains(t, p.Text(), text)
	}, waitTimeout, often)
	return p
}

func sitePages() []string {
	all := []string{"/sites", "/sites?compare=now", domainPagePath("/overlap", europe) + "&since=1h+ago", "/audit", "/", scopePage(berlin)}
	for _, page := range []string{"/domain", "/handover", "/cancel-handover", "/standby", "/take-over", "/open-domain"} {
		all = append(all, domainPagePath(page, europe))
	}
	return all
}

const hostile = "<b>one\ntwo\u202eowt\u200b"

func showsTextAsText(t *testing.T, pages ...*web.Page) {
	t.Helper()
	for _, p := range pages {
		require.Equal(t, http.StatusOK, p.Status, p.URL)
		require.NotRegexp(t, `<b>(one|web-6)`, strings.ReplaceAll(p.HTML, "<b>&lt;", ""), p.URL)
		require.False(t, strings.ContainsAny(p.Text(), "\u202e\u200b"), p.URL)
	}
}

// checkEverySitePage requires that texts stay text, and that another tenant learns nothing (I10).
func checkEverySitePage(t *testing.T, s *stack) {
	t.Helper()
	admin, stranger := s.signInAsAdmin(), s.signInAs("stranger")
	for _, path := range sitePages() {
		if p := admin.open(path); p.Status != http.StatusNotFound || path != scopePage(berlin) { // a site may never have granted it
			showsTextAsText(t, p)
		}
		text := stranger.open(path).Text()
		require.NotRegexp(t, "web-6|owt|Generation [0-9]+ Without", text, path)
		if !strings.Contains(path, "acme") {
			require.NotContains(t, text, "acme/environment:eu-* ", path)
		}
	}
}

func TestWithoutSitesThePagesSayLittleOfThem(t *testing.T) {
	t.Parallel()
	v := startStack(t, cluster.Serving{}).signInAsAdmin()
	require.NotContains(t, v.open("/").HTML, "/sites")
	require.Contains(t, v.open("/sites").Text(), "This authority has no other site, and owns every scope.")
	require.Equal(t, http.StatusNotFound, v.open(domainPagePath("/handover", europe)).Status)
}

func TestAPersonMovesADomainAndTakesItBackByThePages(t *testing.T) {
	t.Parallel()
	east := startStack(t, cluster.Serving{More: asSite(t, "east")})
	west := east.withWest()
	handOverByThePages(t, east, west)

	v := east.signInAsAdmin()
	form := v.open(domainPagePath("/take-over", europe))
	word := []string{"from", "west", "down_since", "2 minutes ago", "reason", hostile}
	require.Equal(t, http.StatusConflict, v.pressUntilText("Site west is up", form, "Check", word...).Status)
	require.NoError(t, west.Authority.Kill())
	shown := v.pressUntilText("You say that no replica of west has reached its database since", form, "Check", word...)
	showsTextAsText(t, shown)
	require.Contains(t, v.press(shown, "Take over from west", "name", "east").Text(), `Name "east": must be west.`)
	require.Contains(t, v.press(shown, "Take over from west", "name", "west", "destroyed", "on").Text(), "and that none ever will", "another word is shown first")
	require.Contains(t, v.open(domainPagePath("/domain", europe)).Text(), "belongs to site west")
	for range 2 {
		v.pressUntilText("belongs to this site, east", shown, "Take over from west", "name", "west")
	}
	require.Equal(t, 1, strings.Count(v.open("/audit").Text(), "took over"))

	v.waitForText("/leases", europe+" waits for an operator")
	require.NotContains(t, v.open("/").Text(), "Nothing needs you")
	require.Contains(t, v.open(scopePage(berlin)).Text(), "the writes of the other site are not known here")
	checkEverySitePage(t, east)
	v.pressUntilText("State ok", v.click(v.open(domainPagePath("/domain", europe)), "Open it"), "Open it", "scopes", "on", "seen", hostile, "name", europe)
	require.NotContains(t, v.open("/leases").Text(), "waits for an operator")

	require.NoError(t, east.Authority.Kill())
	require.NoError(t, east.Authority.Restart(t.Context()))
	v.waitForText("/nodes", "east came back and has no response from west")
	checkEverySitePage(t, east)
	all := v.click(v.waitForText("/sites", "If west is down"), "If west is down")
	require.Contains(t, v.press(all, "Check", word...).Text(), "east owns 1 domain "+europe)
	require.NoError(t, west.Authority.Restart(t.Context()))
	there := west.signInAsAdmin()
	lost := there.waitForText(domainPagePath("/domain", europe), "The other site was said to be down since")
	require.Contains(t, there.click(lost, "What this site granted meanwhile").Text(), "No lease of this site in "+europe)

	v.waitForText(domainPagePath("/domain", europe), "State ok")
	v.pressUntilText("Standby", v.open(domainPagePath("/standby", europe)), "Dismiss west", "reason", "apart for a year", "name", europe)
	v.waitForText(domainPagePath("/domain", europe), "none: no other site can take it over")
	v.pressUntilText("Standby west", v.open(domainPagePath("/standby", europe)), "Name it", "site", "west", "reason", "together again", "name", europe)
}

func handOverByThePages(t *testing.T, east, west *stack) {
	node, v := east.startNode("node-a", "", steadySession()), east.signInAsAdmin()
	holder := east.startJob(node, "deployment:<b>web-6", berlin)
	form := v.waitForText(domainPagePath("/handover", europe), "1 lease is held now")
	fields := []string{"site", "west", "reason", hostile, "name", europe}
	require.Equal(t, http.StatusBadRequest, v.press(form, "Hand it over", "site", "west", "reason", "closer", "name", "acme/*").Status)
	require.Contains(t, east.signInAs("oncall-1").open(domainPagePath("/handover", europe)).Text(), "This needs the role concurrency.admin")

	draining := v.pressUntilText("1 lease is left", form, "Hand it over", fields...)
	v.waitForText(scopePage(berlin), "is being handed over to site west")
	checkEverySitePage(t, east)
	v.pressUntilText("State ok", v.click(draining, "Cancel the handover"), "Keep it at east")
	require.Equal(t, http.StatusBadRequest, v.press(form, "Hand it over", append(fields, "timeout", "soon")...).Status)
	v.pressUntilText("the handover times out at", form, "Hand it over", append(fields, "timeout", "30m")...)
	east.startJob(node, "deployment:web-7", berlin)
	v.waitForText("/find?q=web-7", "It is being handed over to site west.")

	holder.stop()
	west.signInAsAdmin().waitForText(domainPagePath("/domain", europe), "belongs to this site, west")
	v.waitForText(scopePage(berlin), berlin+" belongs to site west.")
	require.Contains(t, v.open(scopePage("acme/environment:eu-never-used")).Text(), "This scope belongs to site west")
	require.NotContains(t, east.signInAs("stranger").open(scopePage(berlin)).Text(), "west")
	checkEverySitePage(t, west)
}

// The browser goes through the pages of sites: a handover, then the loss of the other site.
func TestChromiumDrivesEveryPageOfSites(t *testing.T) {
	t.Parallel()
	program := findChromium(t)
	east := startStack(t, cluster.Serving{More: asSite(t, "east")})
	west := east.withWest()
	east.retryCommand("domains", "standby", "acme/*", "--site", "west", "--reason", "in case of fire")
	holder := east.startJob(east.startNode("runner-us-east-0087", "us-east", steadySession()), "deployment:web-6", berlin, originFlags("48213", "storefront")...)
	b := newBrowser(t, program, east)
	b.runStep("begin", true)
	b.runStep("open", "/sites")
	b.signIn(east.adminToken())
	b.runStep("fill", "Who owns", europe)
	b.runStep("click", "Show")
	b.runStep("click", "Hand over")
	b.checkPage("handover", "holders finish")
	b.runStep("fill", "Why?", "closer to the clusters")
	b.runStep("fill", "Type the scopes", europe)
	b.runStep("click", "Hand it over")
	b.checkPage("domain", "1 lease is left")
	b.visitPage(domainPagePath("/cancel-handover", europe), "handover-cancel", "east grants again")
	b.visitPage(domainPagePath("/standby", "acme/*"), "standby", "Dismiss west")
	b.runStep("open", "/sites")
	holder.stop()
	b.runStep("see", "elsewhere") // without a reload
	b.visitPage("/sites?compare=now", "sites", "Other sites")
	b.visitPage(scopePage(berlin), "scope-elsewhere", "belongs to site west")

	require.NoError(t, west.Authority.Kill())
	v := east.signInAsAdmin()
	v.pressUntilText("You say that", v.open(domainPagePath("/take-over", europe)), "Check", "from", "west", "down_since", "5 minutes ago", "reason", "a test")
	b.visitPage(domainPagePath("/take-over", europe), "take-over", "Cut off is not down")
	b.runStep("fill", "Down since", "5 minutes ago")
	b.runStep("fill", "Why?", "power cut, confirmed at the site")
	b.runStep("click", "Check")
	b.checkPage("take-over-confirm", "You say that no replica of west")
	b.runStep("fill", "Type the name", "west")
	b.runStep("click", "Take over from west")
	b.visitPage("/sites", "sites-unseen", "waits for an operator")
	b.visitPage(domainPagePath("/overlap", europe)+"&since=1h+ago", "overlap", "deployment web-6")
	b.visitPage(domainPagePath("/open-domain", europe), "open-domain", "Check the providers")
	require.NotContains(t, b.runStep("run", "document.body.innerText"), "Open the keys last", "this domain has no keys")
	b.runStep("fill", "What did you check?", "no deployment ran")
	b.runStep("fill", "Type the scopes", europe)
	b.runStep("click", "Open it")
	b.runStep("see", "Change the standby")
	require.Empty(t, b.runStep("problems"))
}
