package scenario_test

import (
	"encoding/json"
	"net/http"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/shared/wire"
)

// eventually repeats a call until its answer has a text.
func (a *restAPI) eventually(operation string, f fields, has string) {
	a.t.Helper()
	require.Eventually(a.t, func() bool {
		resp, text := a.try(operation, f)
		return resp.StatusCode == http.StatusOK && strings.Contains(string(text), has)
	}, 2*waitTimeout, 200*time.Millisecond, operation)
}

// refused requires a problem with this status and reason, and returns it.
func (a *restAPI) refused(operation string, f fields, status int, reason string) (problem fields) {
	a.t.Helper()
	resp, text := a.try(operation, f)
	require.NoError(a.t, json.Unmarshal(text, &problem))
	require.Equal(a.t, []any{status, reason}, []any{resp.StatusCode, problem["reason"]}, "%s: %s", operation, text)
	return problem
}

// routesOfSites calls each route of SiteService with success, at two sites.
func routesOfSites(t *testing.T) {
	t.Parallel()
	e, w := serveSite(t, "east"), serveSite(t, "west")
	east, west := e.restAPI(), w.restAPI()
	add := fields{"name": "west", "address": w.url, "code": west.call("ListSites", nil, "code")}
	east.call("AddSite", add)
	east.call("RemoveSite", add)
	west.call("JoinSite", fields{"name": "east", "address": e.url, "code": east.call("AddSite", add, "own_code")})

	run := e.runs(e.sidecar(cluster.SidecarConfig{Node: "node-a", Session: patient()}), "", "", "--scope", "acme/environment:prod")
	run.started()
	request := fields{"pattern": "acme/*", "site": "west", "reason": "tried"}
	east.call("NameStandby", request)
	require.Equal(t, "acme/*", east.call("ListDomainWarnings", nil, "warnings", "pattern"))
	require.Equal(t, "node-a", east.call("ListOverlap", fields{"pattern": "acme/*", "since": "2020-01-01T00:00:00Z"}, "leases", "lease", "node"))
	east.call("DismissStandby", request)
	require.Equal(t, "node-a", east.call("HandOver", request, "domain", "left", "leases", "node"))
	east.call("CancelHandover", request)
	run.ends(0)
	east.call("HandOver", request)
	west.eventually("GetDomain", request, `"ok"`)
	east.eventually("GetDomain", request, `"elsewhere"`)
	problem := east.refused("CancelHandover", request, http.StatusBadRequest, "other-site")
	require.Equal(t, "west", problem["details"].([]any)[0].(fields)["site"])
	exchangeMessagesOverREST(t, east, west)

	require.NoError(t, w.authority.Kill())
	east.eventually("TakeOver", fields{"pattern": "acme/*", "down_since": time.Now().Format(time.RFC3339), "reason": "down"}, "taken-over")
	east.eventually("OpenDomains", fields{"pattern": "acme/*", "seen": "all", "keys": true}, `"ok"`)
	require.Equal(t, "east", east.call("ListDomains", request, "domains", "site"))
	for name, route := range east.routes {
		require.True(t, east.succeeded[name] || west.succeeded[name] || !slices.Contains(route.Operation.Tags, "SiteService"), "%s was not called", name)
	}
}

func exchangeMessagesOverREST(t *testing.T, east, west *restAPI) {
	question := east.call("WriteQuestion", fields{"site": "west"}, "letter")
	answer := west.call("AnswerQuestion", fields{"letter": question}, "letter").(string)
	large := fields{"letter": answer + strings.Repeat(" ", 2<<20)}
	require.Equal(t, "west", east.call("LearnAnswer", large, "from"))
	tooLarge := east.refused("LearnAnswer", fields{"letter": strings.Repeat(" ", wire.MaxLetter+1<<20)}, http.StatusRequestEntityTooLarge, "too-large")
	require.Contains(t, tooLarge["detail"], "17825792")
	east.refused("OpenDomains", fields{"seen": large["letter"]}, http.StatusRequestEntityTooLarge, "too-large")
}

// textOfSites sends hostile texts through one site, and reads them at both.
func textOfSites(t *testing.T) {
	t.Parallel()
	e, w := joinedSites(t)
	at := func(d *siteShell) *texts {
		return &texts{queue: &queue{t: t, b: d.bench, nodes: [2]*cluster.Sidecar{d.sidecar(cluster.SidecarConfig{Node: "node-" + d.name, Session: patient()})}}}
	}
	east, west := at(e), at(w)
	for _, text := range hostile("refused") {
		for _, line := range []string{
			"sites TEXT", "sites add TEXT " + w.url, "sites add west TEXT", "sites join west " + w.url + " TEXT", "sites remove TEXT", "domains TEXT", "domains ask TEXT",
			"domains learn TEXT", "domains overlap acme/* --since TEXT", "handover acme/TEXT --cancel", "handover acme/* --to TEXT --reason r",
			"take-over acme/* --down-since 14:02 --reason r --from TEXT",
		} {
			code, said := east.types(line, text)
			require.NotZero(t, code, said)
		}
	}
	run := east.runs(0, "", "--scope", "acme/environment:prod", "--holder", "run:"+hostile("holder")[3])
	run.started()
	east.sends("standby", "domains standby globex/* --site west --reason TEXT")
	east.sends("dismiss", "domains standby globex/* --none --reason TEXT")
	east.sends("handover", "handover acme/* --to west --no-wait --reason TEXT")
	for _, line := range []string{"handover acme/* --to west --no-wait --reason again", "domains overlap acme/* --since 2020-01-01"} {
		_, said := east.types(line, "")
		require.Contains(t, said, "holder-was-here")
	}
	run.ends(0)
	w.until("forgeyard domains 'acme/*'", `acme/\* +west +east +\d+ +ok`)
	e.until("forgeyard domains 'acme/*'", `acme/\* +west +east +\d+ +ok`)
	west.printSiteViews("handover")

	require.NoError(t, w.authority.Kill())
	e.until("forgeyard take-over 'acme/*' --down-since '5m ago' --reason r --dry-run", "dry run")
	east.sends("disaster", "take-over acme/* --down-since 2020-01-01 --reason TEXT")
	e.until("forgeyard domains", "until an operator has checked them")
	east.sends("looked", "domains open acme/* --seen TEXT")
	east.printSiteViews(east.fields...)
}

// printSiteViews prints each view of sites in every format, and the log. They must show these fields.
func (x *texts) printSiteViews(shown ...string) {
	x.t.Helper()
	for _, view := range []string{"sites", "domains", "concurrency audit *"} {
		for _, format := range []string{"table", "json", "yaml"} {
			code, said := x.types(view+" -o "+format, "")
			require.Zero(x.t, code, said)
			x.shown.WriteString(said)
		}
	}
	log, err := os.ReadFile(x.b.authority.Log)
	require.NoError(x.t, err)
	x.check("the log", string(log))
	for _, field := range shown {
		require.Contains(x.t, x.shown.String(), field+"-was-here")
	}
}
