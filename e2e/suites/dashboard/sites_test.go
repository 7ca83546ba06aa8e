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
	west := start(s.t, cluster.Serving{More: asSite(s.t, "west"), Timing: map[string]any{"sweep": "200ms", "max_ttl": "5s", "lock_delay": "1s"}})
	s.runs("sites", "add", "west", "https://"+west.authority.People, "--code", west.code())
	west.runs("sites", "join", "east", "https://"+s.authority.People, s.code())
	return west
}

// runs repeats a command until it succeeds: a replica that was paused refuses for a moment.
func (s *stack) runs(args ...string) {
	s.t.Helper()
	require.EventuallyWithT(s.t, func(t *assert.CollectT) {
		out, err := s.command(nil, args...).CombinedOutput()
		assert.NoError(t, err, "%s", out)
	}, waitTimeout, often)
}

// code reads the code of a site from its page.
func (s *stack) code() string {
	codes := regexp.MustCompile(`\w{8}-\w{8}-\w{8}`).FindAllString(s.as("oncall-1").open("/sites").Text(), -1)
	require.NotEmpty(s.t, codes)
	return codes[len(codes)-1] // after those of the others
}

func (s *stack) admin() visitor {
	v := s.anonymous()
	require.NoError(s.t, v.SignIn(s.t.Context(), s.adminToken()))
	return v
}

func about(page, pattern string) string { return page + "?d=" + url.QueryEscape(pattern) }

// gets presses a button until the answer has a text.
func (v visitor) gets(text string, form *web.Page, label string, values ...string) (p *web.Page) {
	v.t.Helper()
	require.EventuallyWithT(v.t, func(t *assert.CollectT) {
		p = v.press(form, label, values...)
		assert.Contains(t, p.Text(), text)
	}, waitTimeout, often)
	return p
}

func sitePages() []string {
	all := []string{"/sites", "/sites?compare=now", about("/overlap", europe) + "&since=1h+ago", "/audit", "/", scopePage(berlin)}
	for _, page := range []string{"/domain", "/handover", "/cancel-handover", "/standby", "/take-over", "/open-domain"} {
		all = append(all, about(page, europe))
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
	admin, stranger := s.admin(), s.as("stranger")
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
	v := start(t, cluster.Serving{}).admin()
	require.NotContains(t, v.open("/").HTML, "/sites")
	require.Contains(t, v.open("/sites").Text(), "This authority has no other site, and owns every scope.")
	require.Equal(t, http.StatusNotFound, v.open(about("/handover", europe)).Status)
}

func TestAPersonMovesADomainAndTakesItBackByThePages(t *testing.T) {
	t.Parallel()
	east := start(t, cluster.Serving{More: asSite(t, "east")})
	west := east.withWest()
	handOverByThePages(t, east, west)

	v := east.admin()
	form := v.open(about("/take-over", europe))
	word := []string{"from", "west", "down_since", "2 minutes ago", "reason", hostile}
	require.Equal(t, http.StatusConflict, v.gets("Site west is up", form, "Check", word...).Status)
	require.NoError(t, west.authority.Kill())
	shown := v.gets("You say that no replica of west has reached its database since", form, "Check", word...)
	showsTextAsText(t, shown)
	require.Contains(t, v.press(shown, "Take over from west", "name", "east").Text(), `Name "east": must be west.`)
	require.Contains(t, v.press(shown, "Take over from west", "name", "west", "destroyed", "on").Text(), "and that none ever will", "another word is shown first")
	require.Contains(t, v.open(about("/domain", europe)).Text(), "belongs to site west")
	for range 2 {
		v.gets("belongs to this site, east", shown, "Take over from west", "name", "west")
	}
	require.Equal(t, 1, strings.Count(v.open("/audit").Text(), "took over"))

	v.sees("/leases", europe+" waits for an operator")
	require.NotContains(t, v.open("/").Text(), "Nothing needs you")
	require.Contains(t, v.open(scopePage(berlin)).Text(), "the calls of the other site are not known here")
	checkEverySitePage(t, east)
	v.gets("State ok", v.click(v.open(about("/domain", europe)), "Open it"), "Open it", "scopes", "on", "seen", hostile, "name", europe)
	require.NotContains(t, v.open("/leases").Text(), "waits for an operator")

	require.NoError(t, east.authority.Kill())
	require.NoError(t, east.authority.Restart(t.Context()))
	v.sees("/nodes", "east came back and has no response from west")
	checkEverySitePage(t, east)
	all := v.click(v.sees("/sites", "If west is down"), "If west is down")
	require.Contains(t, v.press(all, "Check", word...).Text(), "east owns 1 domain "+europe)
	require.NoError(t, west.authority.Restart(t.Context()))
	there := west.admin()
	lost := there.sees(about("/domain", europe), "The other site was said to be down since")
	require.Contains(t, there.click(lost, "What this site granted meanwhile").Text(), "No lease of this site in "+europe)

	v.sees(about("/domain", europe), "State ok")
	v.gets("Standby", v.open(about("/standby", europe)), "Dismiss west", "reason", "apart for a year", "name", europe)
	v.sees(about("/domain", europe), "none: no other site can take it over")
	v.gets("Standby west", v.open(about("/standby", europe)), "Name it", "site", "west", "reason", "together again", "name", europe)
}

func handOverByThePages(t *testing.T, east, west *stack) {
	node, v := east.node("node-a", "", steady()), east.admin()
	holder := east.job(node, "deployment:<b>web-6", berlin)
	form := v.sees(about("/handover", europe), "1 lease is held now")
	fields := []string{"site", "west", "reason", hostile, "name", europe}
	require.Equal(t, http.StatusBadRequest, v.press(form, "Hand it over", "site", "west", "reason", "closer", "name", "acme/*").Status)
	require.Contains(t, east.as("oncall-1").open(about("/handover", europe)).Text(), "This needs the role concurrency.admin")

	draining := v.gets("1 lease is left", form, "Hand it over", fields...)
	v.sees(scopePage(berlin), "is being handed over to site west")
	checkEverySitePage(t, east)
	v.gets("State ok", v.click(draining, "Cancel the handover"), "Keep it at east")
	require.Equal(t, http.StatusBadRequest, v.press(form, "Hand it over", append(fields, "timeout", "soon")...).Status)
	v.gets("the handover times out at", form, "Hand it over", append(fields, "timeout", "30m")...)
	east.job(node, "deployment:web-7", berlin)
	v.sees("/find?q=web-7", "It is being handed over to site west.")

	holder.stop()
	west.admin().sees(about("/domain", europe), "belongs to this site, west")
	v.sees(scopePage(berlin), berlin+" belongs to site west.")
	require.Contains(t, v.open(scopePage("acme/environment:eu-never-used")).Text(), "This scope belongs to site west")
	require.NotContains(t, east.as("stranger").open(scopePage(berlin)).Text(), "west")
	checkEverySitePage(t, west)
}

// The browser goes through the pages of sites: a handover, then the loss of the other site.
func TestChromiumDrivesEveryPageOfSites(t *testing.T) {
	t.Parallel()
	program := chromium(t)
	east := start(t, cluster.Serving{More: asSite(t, "east")})
	west := east.withWest()
	east.runs("domains", "standby", "acme/*", "--site", "west", "--reason", "in case of fire")
	holder := east.job(east.node("runner-us-east-0087", "us-east", steady()), "deployment:web-6", berlin, origin("48213", "storefront")...)
	b := newBrowser(t, program, east)
	b.do("begin", true)
	b.do("open", "/sites")
	b.signIn(east.adminToken())
	b.do("fill", "Who owns", europe)
	b.do("click", "Show")
	b.do("click", "Hand over")
	b.check("handover", "holders finish")
	b.do("fill", "Why?", "closer to the clusters")
	b.do("fill", "Type the scopes", europe)
	b.do("click", "Hand it over")
	b.check("domain", "1 lease is left")
	b.visit(about("/cancel-handover", europe), "handover-cancel", "east grants again")
	b.visit(about("/standby", "acme/*"), "standby", "Dismiss west")
	b.do("open", "/sites")
	holder.stop()
	b.do("see", "elsewhere") // without a reload
	b.visit("/sites?compare=now", "sites", "Other sites")
	b.visit(scopePage(berlin), "scope-elsewhere", "belongs to site west")

	require.NoError(t, west.authority.Kill())
	v := east.admin()
	v.gets("You say that", v.open(about("/take-over", europe)), "Check", "from", "west", "down_since", "5 minutes ago", "reason", "a test")
	b.visit(about("/take-over", europe), "take-over", "Cut off is not down")
	b.do("fill", "Down since", "5 minutes ago")
	b.do("fill", "Why?", "power cut, confirmed at the site")
	b.do("click", "Check")
	b.check("take-over-confirm", "You say that no replica of west")
	b.do("fill", "Type the name", "west")
	b.do("click", "Take over from west")
	b.visit("/sites", "sites-unseen", "waits for an operator")
	b.visit(about("/overlap", europe)+"&since=1h+ago", "overlap", "deployment web-6")
	b.visit(about("/open-domain", europe), "open-domain", "Check the providers")
	require.NotContains(t, b.do("run", "document.body.innerText"), "Open the keys last", "this domain has no keys")
	b.do("fill", "What did you check?", "no deployment ran")
	b.do("fill", "Type the scopes", europe)
	b.do("click", "Open it")
	b.do("see", "Change the standby")
	require.Empty(t, b.do("problems"))
}
