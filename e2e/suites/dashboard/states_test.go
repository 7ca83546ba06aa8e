package dashboard_test

import (
	"encoding/json"
	"html"
	"maps"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/oklog/ulid/v2"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/e2e/web"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/testkit/pgtest"
)

const (
	pool     = "acme/test-account:pool"
	sideways = "acme/custom:sideways"
	claimed  = "acme/environment:claimed"
	broken   = "acme/device:broken"
	unwashed = "acme/device:unwashed"
	drained  = "acme/device:drained"
)

func policyOf(rules ...map[string]any) map[string]any {
	return map[string]any{"version": 1, "rules": rules}
}

func poolRule() map[string]any {
	return map[string]any{"match": pool, "capacity": 4, "on_unclean_end": "reconcile", "force_release_people": 2}
}

// killJobDuringWrite runs a job that is killed in the middle of a call.
func (s *stack) killJobDuringWrite(on *cluster.Sidecar, holder, scope string) {
	_ = s.JobCommand(on, "run", "--scope", scope, "--holder", holder, "--wait", "1h", "--",
		"forgeyard", "effect", "--provider", "plans", "--operation", "apply", "--", "sh", "-c", "kill -9 $$").Run() // the state of the scope says it
}

// inEveryState returns a stack on Postgres with a scope in each state.
func inEveryState(t *testing.T) *stack {
	db, err := pgtest.New(t.Context(), pgtest.Options{})
	require.NoError(t, err)
	t.Cleanup(db.Stop)
	s := startStack(t, cluster.Serving{PostgresURL: db.URL("postgres"), Policy: policyOf(poolRule(), map[string]any{"match": sideways, "requirement": "none"})})
	node := s.startSidecar(cluster.SidecarConfig{
		Node:    "node-a",
		Session: steadySession(),
		Cleaning: []cluster.Cleaning{
			{Match: broken, Command: []string{"false"}, Timeout: time.Hour},
		},
	})
	for _, scope := range []string{billing, claimed, broken, unwashed} {
		s.killJobDuringWrite(node, "deployment:dead", scope)
	}
	s.waitForOutput("quarantined", "blocked")
	s.waitForOutput(claimed, "blocked")
	s.mustRun("reconcile", claimed, "--reason", "looking")
	s.mustRun("drain", drained, "--cause", "other", "--note", "no cable")
	s.mustRun("reserve", pool, "--from", "2h", "--for", "1h")
	s.mustRun("freeze", frozen, "--new", "--until", "2h", "--reason", "sale")
	s.startJob(node, "run:two-units", pool, "--units", "2")
	s.acquireScopes(node, "run:one-unit", pool, prod)
	s.acquireScopes(node, "run:left", sideways)
	s.acquireScopes(node, "run:right", sideways)
	s.startJob(node, "run:set", pool, "--units", "3", "--scope", orders)
	for _, scope := range []string{orders, claimed, broken, drained, frozen} {
		s.startJob(node, "run:patient", scope, "--patient")
	}
	_ = s.JobCommand(node, "once", "--operation", "acme/publish", "--subject", "shop", "--key", "1", "--", "sh", "-c", "kill -9 $$").Run() // leaves a key unknown
	return s
}

// linksOf returns the addresses on this site that a page links to.
func linksOf(p *web.Page) (out []string) {
	for _, found := range regexp.MustCompile(`<a [^>]*href="(/[^"]*)`).FindAllStringSubmatch(p.HTML, -1) {
		link, _, _ := strings.Cut(html.UnescapeString(found[1]), "#")
		out = append(out, link)
	}
	return out
}

// crawlPages follows every link from the first page, and returns the pages.
func (v visitor) crawlPages() (all []*web.Page) {
	seen := map[string]bool{"/": true, "/authority?run=now": true}
	for next := []string{"/"}; len(next) > 0; next = next[1:] {
		p := v.open(next[0])
		assert.Equal(v.t, http.StatusOK, p.Status, "%s: %s", next[0], p.Text())
		assert.NotRegexp(v.t, `%!|<nil>|ZgotmplZ|0001-01-01|1970-01-01|\d{5} d`, p.HTML, next[0])
		all = append(all, p)
		for _, link := range linksOf(p) {
			if !seen[link] && !strings.Contains(link, "sort=") {
				seen[link], next = true, append(next, link)
			}
		}
	}
	return all
}

func oddValues() []string {
	return []string{"", " ", "\x00", "a\xffb", "%", "*", `\`, "-1", "99999999999999999999", "9999-12-31 23:59", "0001-01-01T00:00:01Z", "290 weeks",
		"7ZZZZZZZZZZZZZZZZZZZZZZZZZ", "acme/*\x00", "acme/\xff", "acme/custom:unknown", strings.Repeat("ä", 3000)}
}

// requireAnswer fails for a page that blames the authority, or whose refusal has an internal name.
func (v visitor) requireAnswer(p *web.Page, what string) {
	assert.Less(v.t, p.Status, http.StatusInternalServerError, "%.200q: %.200s", what, p.Text())
	v.requireNoInternalName(p, what)
}

func (v visitor) mistypeAddresses(all []*web.Page) {
	usual := map[string]url.Values{"/find": {}, "/reserve": {}, "/leases?state=ended": {"state": {"ended"}}}
	for _, p := range all {
		if len(p.URL.Query()) > len(usual[p.URL.Path]) || usual[p.URL.Path] == nil {
			usual[p.URL.Path] = p.URL.Query()
		}
	}
	more := map[string][]string{
		"/find": {"q"}, "/leases": {"q", "node", "after"}, "/waiting": {"q", "after"}, "/calls": {"q", "after"}, "/nodes": {"q", "after"},
		"/audit": {"q", "since", "until", "after"}, "/reservations": {"week"}, "/freeze": {"on"}, "/reserve": {"on"},
	}
	for page, query := range usual {
		path, _, _ := strings.Cut(page, "?")
		for _, name := range slices.AppendSeq(slices.Clone(more[path]), maps.Keys(query)) {
			for _, value := range oddValues() {
				odd := maps.Clone(query)
				odd.Set(name, value)
				v.requireAnswer(v.open(path+"?"+odd.Encode()), path+"?"+odd.Encode())
			}
		}
	}
}

// mistypeQueries gives each parameter of each list of the API the odd values.
func (v visitor) mistypeQueries(token string) {
	var api struct {
		Paths map[string]struct {
			Get struct{ Parameters []struct{ Name, In string } }
		}
	}
	require.NoError(v.t, json.Unmarshal([]byte(v.asScript(token, "/openapi.json").HTML), &api))
	require.NotEmpty(v.t, api.Paths["/v1/concurrency/leases"].Get.Parameters)
	for path, route := range api.Paths {
		for _, p := range route.Get.Parameters {
			for _, value := range oddValues() {
				odd := path + "?" + url.Values{p.Name: {value}}.Encode()
				if p.In == "path" {
					odd = strings.Replace(path, "{"+p.Name+"}", url.PathEscape(value), 1)
				}
				v.requireAnswer(v.asScript(token, odd), odd)
			}
		}
	}
}

// asScript reads from the API.
func (v visitor) asScript(token, path string) *web.Page {
	req, err := http.NewRequestWithContext(v.t.Context(), http.MethodGet, v.Base+path, nil)
	require.NoError(v.t, err)
	req.Header.Set("Authorization", "Bearer "+strings.TrimSpace(token))
	return v.requirePage(v.Do(req))
}

// mistypeForm sends a form with one odd field at a time.
func (v visitor) mistypeForm(p *web.Page, label string, values ...string) {
	action, fields, err := p.Form(label)
	require.NoError(v.t, err)
	for i := 0; i < len(values); i += 2 {
		fields.Set(values[i], values[i+1])
	}
	for name := range fields {
		for _, value := range oddValues() {
			odd := maps.Clone(fields)
			odd.Set("command", ulid.Make().String())
			odd.Set(name, value)
			v.requireAnswer(v.requirePage(v.Post(v.t.Context(), action, odd)), action+" "+name+"="+value)
		}
	}
}

func TestEveryLinkOfEveryStateAnswersAlsoWhenMistyped(t *testing.T) {
	t.Parallel()
	s := inEveryState(t)
	v := s.signInAs("oncall-1")
	v.waitForText("/calls", "1 key")
	all := v.crawlPages()
	admin := s.newVisitor()
	require.NoError(t, admin.SignIn(t.Context(), s.adminToken()))
	all = append(all, admin.open("/revoke?n=node-a&t=acme"))
	admin.mistypeAddresses(all)
	admin.mistypeQueries(s.adminToken())

	long := strings.Repeat("x", lease.MaxReason)
	admin.mistypeForm(admin.open("/freeze?on=acme/custom:x*&until=2h"), "Freeze 0", "until", "2h", "reason", long)
	admin.mistypeForm(admin.open("/reserve"), "Reserve it", "on", "acme/custom:y", "for", "2h")
	admin.mistypeForm(admin.click(admin.open("/reservations"), "Lift"), "Lift")
	admin.mistypeForm(admin.click(admin.open("/calls"), "Resolve: 1"), "Resolve the key", "outcome", "failed")
	admin.mistypeForm(admin.open("/priority?id="+admin.open("/find?q=set").URL.Query().Get("id")), "Move", "priority", "3", "reason", long)
	closed := admin.open(scopePage(billing))
	admin.mistypeForm(closed, "Reopen billing", "call", "E1", "outcome-E1", "maybe", "seen", long, "without", "node-a")
	admin.mistypeForm(admin.open("/open-unchecked?s="+billing), "without a check", "accept", "on", "name", "billing", "reason", long)
	admin.mistypeForm(admin.open("/force-release?s="+prod), "End one-unit", "holder", "one-unit", "reason", long)
}

func TestThePageOfTheChecksAnswersWithoutTheDatabase(t *testing.T) {
	t.Parallel()
	db, err := pgtest.New(t.Context(), pgtest.Options{})
	require.NoError(t, err)
	t.Cleanup(db.Stop)
	v := startStack(t, cluster.Serving{PostgresURL: db.URL("postgres")}).signInAs("developer")
	db.Kill()
	away := v.waitForText("/leases", "The authority cannot read its database")
	require.Equal(t, http.StatusOK, v.click(away, "Authority").Status)
	require.NotContains(t, v.waitForText("/authority?run=now", "The store does not respond.").Text(), ":"+strconv.Itoa(db.Port))
}
