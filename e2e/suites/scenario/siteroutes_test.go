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
	"github.com/forgeyard/concurrency/shared/transport/wire"
)

// retryUntilText repeats a call until its answer has a text.
func (a *restAPI) retryUntilText(operation string, f fields, has string) {
	a.t.Helper()
	require.Eventually(a.t, func() bool {
		resp, text := a.tryCall(operation, f)
		return resp.StatusCode == http.StatusOK && strings.Contains(string(text), has)
	}, 2*waitTimeout, 200*time.Millisecond, operation)
}

// requireProblem requires a problem with this status and reason, and returns it.
func (a *restAPI) requireProblem(operation string, f fields, status int, reason string) (problem fields) {
	a.t.Helper()
	resp, text := a.tryCall(operation, f)
	require.NoError(a.t, json.Unmarshal(text, &problem))
	require.Equal(a.t, []any{status, reason}, []any{resp.StatusCode, problem["reason"]}, "%s: %s", operation, text)
	return problem
}

// routesOfSites calls each route of SiteService with success, at two sites.
func routesOfSites(t *testing.T) {
	t.Parallel()
	e, w := serveSite(t, "east"), serveSite(t, "west")
	east, west := e.restAPI(), w.restAPI()
	add := fields{"name": "west", "address": w.url, "code": west.mustCall("ListSites", nil, "code")}
	east.mustCall("AddSite", add)
	east.mustCall("RemoveSite", add)
	west.mustCall("JoinSite", fields{"name": "east", "address": e.url, "code": east.mustCall("AddSite", add, "own_code")})

	run := e.startRun(e.StartSidecar(cluster.SidecarConfig{Node: "node-a", Session: longSession()}), "", "", "--scope", "acme/environment:prod")
	run.waitUntilStarted()
	request := fields{"pattern": "acme/*", "site": "west", "reason": "tried"}
	east.mustCall("NameStandby", request)
	require.Equal(t, "acme/*", east.mustCall("ListDomainWarnings", nil, "warnings", "pattern"))
	require.Equal(t, "node-a", east.mustCall("ListOverlap", fields{"pattern": "acme/*", "since": "2020-01-01T00:00:00Z"}, "leases", "lease", "node"))
	east.mustCall("DismissStandby", request)
	require.Equal(t, "node-a", east.mustCall("HandOver", request, "domain", "left", "leases", "node"))
	east.mustCall("CancelHandover", request)
	run.requireExit(0)
	east.mustCall("HandOver", request)
	west.retryUntilText("GetDomain", request, `"ok"`)
	east.retryUntilText("GetDomain", request, `"elsewhere"`)
	problem := east.requireProblem("CancelHandover", request, http.StatusBadRequest, "other-site")
	require.Equal(t, "west", problem["details"].([]any)[0].(fields)["site"])
	exchangeMessagesOverREST(t, east, west)

	require.NoError(t, w.Authority.Kill())
	east.retryUntilText("TakeOver", fields{"pattern": "acme/*", "down_since": time.Now().Format(time.RFC3339), "reason": "down"}, "taken-over")
	east.retryUntilText("OpenDomains", fields{"pattern": "acme/*", "seen": "all", "keys": true}, `"ok"`)
	require.Equal(t, "east", east.mustCall("ListDomains", request, "domains", "site"))
	for name, route := range east.routes {
		require.True(t, east.succeeded[name] || west.succeeded[name] || !slices.Contains(route.Operation.Tags, "SiteService"), "%s was not called", name)
	}
}

func exchangeMessagesOverREST(t *testing.T, east, west *restAPI) {
	question := east.mustCall("WriteQuestion", fields{"site": "west"}, "letter")
	answer := west.mustCall("AnswerQuestion", fields{"letter": question}, "letter").(string)
	large := fields{"letter": answer + strings.Repeat(" ", 2<<20)}
	require.Equal(t, "west", east.mustCall("LearnAnswer", large, "from"))
	tooLarge := east.requireProblem("LearnAnswer", fields{"letter": strings.Repeat(" ", wire.MaxSiteMessage+1<<20)}, http.StatusRequestEntityTooLarge, "too-large")
	require.Contains(t, tooLarge["detail"], "17825792")
	east.requireProblem("OpenDomains", fields{"seen": large["letter"]}, http.StatusRequestEntityTooLarge, "too-large")
}

// textOfSites sends hostile texts through one site, and reads them at both.
func textOfSites(t *testing.T) {
	t.Parallel()
	e, w := joinedSites(t)
	at := func(d *siteShell) *hostileTextBench {
		return &hostileTextBench{queue: &queue{t: t, b: d.bench, nodes: [2]*cluster.Sidecar{d.StartSidecar(cluster.SidecarConfig{Node: "node-" + d.name, Session: longSession()})}}}
	}
	east, west := at(e), at(w)
	for _, text := range hostileTexts("refused") {
		for _, line := range []string{
			"sites TEXT", "sites add TEXT " + w.url, "sites add west TEXT", "sites join west " + w.url + " TEXT", "sites remove TEXT", "domains TEXT", "domains ask TEXT",
			"domains learn TEXT", "domains overlap acme/* --since TEXT", "handover acme/TEXT --cancel", "handover acme/* --to TEXT --reason r",
			"take-over acme/* --down-since 14:02 --reason r --from TEXT",
		} {
			code, said := east.runWithText(line, text)
			require.NotZero(t, code, said)
		}
	}
	run := east.startRun(0, "", "--scope", "acme/environment:prod", "--holder", "run:"+hostileTexts("holder")[3])
	run.waitUntilStarted()
	east.sendHostileTexts("standby", "domains standby globex/* --site west --reason TEXT")
	east.sendHostileTexts("dismiss", "domains standby globex/* --none --reason TEXT")
	east.sendHostileTexts("handover", "handover acme/* --to west --no-wait --reason TEXT")
	for _, line := range []string{"handover acme/* --to west --no-wait --reason again", "domains overlap acme/* --since 2020-01-01"} {
		_, said := east.runWithText(line, "")
		require.Contains(t, said, "holder-was-here")
	}
	run.requireExit(0)
	w.retryUntilMatch("forgeyard domains 'acme/*'", `acme/\* +west +east +\d+ +ok`)
	e.retryUntilMatch("forgeyard domains 'acme/*'", `acme/\* +west +east +\d+ +ok`)
	west.printSiteViews("handover")

	require.NoError(t, w.Authority.Kill())
	e.retryUntilMatch("forgeyard take-over 'acme/*' --down-since '5m ago' --reason r --dry-run", "dry run")
	east.sendHostileTexts("disaster", "take-over acme/* --down-since 2020-01-01 --reason TEXT")
	e.retryUntilMatch("forgeyard domains", "until an operator has checked them")
	east.sendHostileTexts("looked", "domains open acme/* --seen TEXT")
	east.printSiteViews(east.fields...)
}

// printSiteViews prints each view of sites in every format, and the log. They must show these fields.
func (x *hostileTextBench) printSiteViews(shown ...string) {
	x.t.Helper()
	for _, view := range []string{"sites", "domains", "concurrency audit *"} {
		for _, format := range []string{"table", "json", "yaml"} {
			code, said := x.runWithText(view+" -o "+format, "")
			require.Zero(x.t, code, said)
			x.shown.WriteString(said)
		}
	}
	log, err := os.ReadFile(x.b.Authority.Log)
	require.NoError(x.t, err)
	x.checkOutput("the log", string(log))
	for _, field := range shown {
		require.Contains(x.t, x.shown.String(), field+"-was-here")
	}
}
