package rights_test

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/shared/guard/signed"
	"github.com/forgeyard/concurrency/shared/testkit/pgtest"
)

// siteActions are rows of the table. Its authority is no site, so a rule refuses whoever has the right.
func siteActions() []action {
	const (
		service = "SiteService."
		pattern = `{"pattern":"{scope}"}`
		request = `{"pattern":"{scope}","site":"west","reason":"test"}`
	)
	const meeting, message = `{"name":"west","address":"127.0.0.1:1","code":"c"}`, `{"letter":"text"}`
	rows := append(withRole([]action{
		{name: "sites", page: "/sites", call: "ListSites", command: "sites", level: anywhere},
		{name: "domains", call: "ListDomains", command: "domains", level: anywhere},
		{name: "domains of a scope", call: "ListDomains", request: pattern, command: "domains {scope}"},
		{name: "warnings of domains", page: "/sites?compare=now", call: "ListDomainWarnings", level: anywhere},
		{name: "one domain", call: "GetDomain", request: pattern},
		{name: "overlap", page: "/overlap?d={scope}", call: "ListOverlap", request: pattern, command: "domains overlap {scope}"},
	}, read), withRole([]action{
		{name: "add a site", call: "AddSite", request: meeting, command: "sites add west 127.0.0.1:1", level: onAllTenants},
		{name: "join a site", call: "JoinSite", request: meeting, command: "sites join west 127.0.0.1:1 c", level: onAllTenants},
		{name: "remove a site", call: "RemoveSite", request: `{"name":"west"}`, command: "sites remove west", level: onAllTenants},
		{name: "ask a site", call: "WriteQuestion", request: `{"site":"west"}`, command: "domains ask west", level: onAllTenants},
		{name: "answer a site", call: "AnswerQuestion", request: message, level: onAllTenants, refusal: "malformed"},
		{name: "learn from a site", call: "LearnAnswer", request: message, level: onAllTenants, refusal: "malformed"},
		{name: "handover", page: "POST /handover?d={scope}&name={scope}&site=west&reason=test",
			call: "HandOver", request: request, command: "handover {scope} --to west --reason test"},
		{name: "cancel a handover", page: "POST /cancel-handover?d={scope}", call: "CancelHandover", request: pattern, command: "handover {scope} --cancel"},
		{name: "name a standby", page: "POST /standby?d={scope}&name={scope}&site=west&reason=test",
			call: "NameStandby", request: request, command: "domains standby {scope} --site west --reason test"},
		{name: "dismiss a standby", page: "POST /standby?d={scope}&name={scope}&site=-&reason=test",
			call: "DismissStandby", request: `{"pattern":"{scope}","reason":"test"}`, command: "domains standby {scope} --none --reason test"},
		{name: "take-over", page: "POST /take-over?d={scope}&down_since=2020-01-01&reason=test",
			call: "TakeOver", request: `{"pattern":"{scope}","down_since":"2020-01-01T00:00:00Z","reason":"test"}`,
			command: "take-over {scope} --down-since 2020-01-01 --reason test"},
		{name: "open a domain", page: "POST /open-domain?d={scope}&name={scope}&scopes=on&seen=test",
			call: "OpenDomains", request: `{"pattern":"{scope}","seen":"test"}`, command: "domains open {scope} --seen test"},
	}, admin)...)
	for i := range rows {
		rows[i].call = service + rows[i].call
		rows[i].neverHides = true
		if rows[i].refusal == "" {
			rows[i].refusal = "no-sites"
		}
	}
	return rows
}

// siteSection makes an authority a site with a new key.
func siteSection(t *testing.T, name string) map[string]any {
	t.Helper()
	key, err := signed.NewKeyFile()
	require.NoError(t, err)
	file := filepath.Join(t.TempDir(), "site.pem")
	require.NoError(t, os.WriteFile(file, key, 0o600))
	return map[string]any{"site": map[string]any{"name": name, "key_file": file, "down_for": "10s"}}
}

// twoTenants returns east with domains of acme and umbrella, whose standby is west. Each tenant has a
// lease, a node that west does not know, and another policy there.
func twoTenants(t *testing.T, store string) (east, west *stack) {
	serving := cluster.Serving{More: siteSection(t, "east")}
	if store == "postgres" {
		serving.PostgresURL = pgtest.Database(t)
	}
	rule := func(tenant string) any {
		return map[string]any{"match": tenant + "/environment:prod", "why": "test", "max_hold": "1h"}
	}
	east, west = startStack(t, serving), startStack(t, cluster.Serving{More: siteSection(t, "west"), Policy: map[string]any{"version": 1, "rules": []any{rule("acme"), rule("umbrella")}}})
	next := regexp.MustCompile(`(?m)^  forgeyard (.*)$`)
	add := next.FindStringSubmatch(east.mustRun("sites add west " + west.OperatorAPI))[1]
	west.mustRun(next.FindStringSubmatch(east.mustRun(add))[1])
	for _, tenant := range []string{"acme", "umbrella"} {
		east.startNode("node-of-"+tenant, tenant).acquireScope(tenant + "/environment:prod")
		east.mustRun("domains standby " + tenant + "/* --site west --reason for-" + tenant)
		east.mustRun("domains standby " + tenant + "/device:unused --site west --reason for-" + tenant)
	}
	east.mustRun("domains standby * --site west --reason also-umbrella")
	east.mustRun("handover umbrella/* --to west --reason umbrella-moves --ignore-policies --no-wait")
	east.installTokens(
		east.tokenEntry("acme-admin", grant{admin, acme}.config()), east.tokenEntry("acme-reader", grant{read, acme}.config()),
		east.tokenEntry("staging-reader", grant{read, staging}.config()), east.tokenEntry("all-reader", grant{read, everywhere}.config()),
	)
	return east, west
}

// siteOutputsFor returns all that a user gets from the commands about sites that name no other tenant.
func (s *stack) siteOutputsFor(user string) string {
	var all strings.Builder
	for _, line := range []string{
		"sites", "domains", "domains *", "domains acme/*", "domains overlap acme/* --since 2020-01-01", "domains overlap * --since 2020-01-01",
		"concurrency audit *", "concurrency audit --people", "concurrency audit",
		"sites remove west", "domains ask west", "handover * --cancel", "handover acme/* --to north --reason r",
		"take-over * --down-since 2020-01-01 --reason r --dry-run", "take-over acme/* --down-since 2020-01-01 --reason r --dry-run",
	} {
		_, out := s.runAs(user, line+" -o json") // it has all that the table has
		fmt.Fprintf(&all, "$ %s\n%s", line, out)
	}
	return all.String()
}

func TestI10_DomainsOfOtherTenantsAreNotShown(t *testing.T) {
	t.Parallel()
	for _, store := range []string{"sqlite", "postgres"} {
		t.Run(store, func(t *testing.T) {
			t.Parallel()
			east, _ := twoTenants(t, store)
			east.waitUntil(func() bool { return strings.Contains(east.mustRun("domains"), "warning: umbrella/*") })
			everything := east.siteOutputsFor(root)
			for _, text := range []string{`"umbrella/*"`, "node-of-umbrella", "umbrella-moves", "also-umbrella", "part in the domain"} {
				require.Contains(t, everything, text)
			}
			for _, user := range []string{"acme-admin", "acme-reader", "staging-reader"} {
				seen := east.siteOutputsFor(user)
				require.Contains(t, seen, `"acme/*"`, user)
				require.NotContains(t, seen, "umbrella", user)
				require.Equal(t, user != "staging-reader", strings.Contains(seen, "acme/device:unused"), user)
				require.Equal(t, user != "staging-reader", strings.Contains(seen, "node-of-acme"), user)
			}
			refusesAlike(t, east)
			auditsDomains(t, east)
		})
	}
}

// refusesAlike: a refusal does not tell whether another tenant has a domain.
func refusesAlike(t *testing.T, east *stack) {
	for _, line := range []string{
		"domains X/*", "domains X/device:unused", "domains overlap X/*", "domains open X/* --seen s", "domains standby X/* --none --reason r",
		"handover X/* --cancel", "handover X/* --to west --reason r", "take-over X/* --down-since 2020-01-01 --reason r", "concurrency audit X/*", "concurrency audit X/device:unused",
	} {
		code, used := east.runAs("acme-admin", strings.ReplaceAll(line, "X", "umbrella"))
		unusedCode, unused := east.runAs("acme-admin", strings.ReplaceAll(line, "X", "initech"))
		require.Equal(t, unusedCode, code, line)
		require.Equal(t, strings.ReplaceAll(unused, "initech", "umbrella"), used, line)
	}
}

// auditsDomains: the line of a domain has its pattern as its scope. Those of sites and of * have none.
func auditsDomains(t *testing.T, east *stack) {
	for _, c := range []struct {
		user, filter string
		has, lacks   string
	}{
		{"acme-reader", "acme/*", `standby-named .* acme/\* +site west: for-acme`, "site-added"},
		{"acme-reader", "acme/device:unused", `domain-made .*out of acme/\*`, "for-acme"},
		{"acme-reader", "acme/device:*", "acme/device:unused", `standby-named .* acme/\*`},
		{"acme-reader", "--people", `person:admin +domain-made .* acme/\*`, "site-added"},
		{"all-reader", "--action handover-begun", `umbrella/\* +to site west: umbrella-moves`, "standby-named"},
		{"all-reader", "*", `umbrella/\*`, `site-added|domain \*`},
		{root, "", `(?s)domain \*: site west: also-umbrella.*site-added`, "for-acme"},
	} {
		code, out := east.runAs(c.user, "concurrency audit "+c.filter)
		require.Zero(t, code, out)
		require.Regexp(t, c.has, out, c)
		require.NotRegexp(t, c.lacks, out, c)
	}
}
