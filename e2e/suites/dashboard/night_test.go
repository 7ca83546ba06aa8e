package dashboard_test

import (
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/shared/testkit/pgtest"
)

const (
	billing = "acme/environment:billing"
	orders  = "acme/migration:orders-schema"
	phone   = "acme/device:pixel-8-rack-3"
	frozen  = "acme/environment:eu-storefront"
	site    = "acme/environment:site"
)

// incidentStack is a stack in which much has gone wrong.
type incidentStack struct {
	*stack
	east    *cluster.Sidecar
	web6    job
	refusal string // id
}

func originFlags(run, team string) []string {
	return []string{"--link", "https://ci.example.com/runs/" + run, "--by", team}
}

func (n *incidentStack) causeIncidents() {
	s := n.stack
	n.east = s.startNode("runner-us-east-0087", "us-east", steadySession())
	for _, holder := range []string{"deployment:web-3", "deployment:web-4", "deployment:web-5"} {
		_, err := n.east.Local().Release(s.t.Context(), s.acquireScopes(n.east, holder, prod).GetHoldKey())
		require.NoError(s.t, err)
	}
	n.web6 = s.startJob(n.east, "deployment:web-6", prod, originFlags("48213", "storefront")...)
	s.sendHangingWrite(s.acquireScopes(n.east, "job-attempt:m-118", orders), "/plans/batches")
	s.startJob(n.east, "deployment:web-7", prod, originFlags("48220", "search")...)
	s.startJob(n.east, "deployment:web-8", prod, "--scope", orders)
	s.startJob(n.east, "deployment:hotfix-9", prod, "--priority", "5")
	log, _ := s.JobCommand(n.east, "run", "--scope", prod, "--holder", "deployment:nightly-12", "--", "true").CombinedOutput()
	n.refusal = regexp.MustCompile(`[0-9A-Z]{26}`).FindString(string(log))
	require.NotEmpty(s.t, n.refusal, "%s", log)

	require.NoError(s.t, s.runScript(s.startNodeWithRawProvider(), "deployment:site-31", site, rawWrite+" && "+proxiedWrite))

	n.loseZone()
	shaky := s.startNode("runner-eu-west-1-0412", "eu-west-1", quicklyUncertainSession())
	s.acquireScopes(shaky, "deployment:search-api-1190", "acme/environment:search-staging")
	s.pauseRepeatedly(shaky, 2)
	s.mustRun("freeze", "acme/environment:eu-*", "--until", "48h", "--reason", "no deployments until Monday")
	s.mustRun("reserve", "acme/signing-slot:hsm-eu-1", "--from", "20h", "--for", "4h", "--reason", "release 42")
	s.startJob(n.east, "deployment:storefront-912", frozen, "--patient")
	dies := []string{"--", "sh", "-c", "kill -9 $$"}
	_ = s.JobCommand(n.east, append([]string{"once", "--operation", "acme/release.publish", "--subject", "shop-1.4.2", "--key", "build-4471"}, dies...)...).Run()
	require.NoError(s.t, s.JobCommand(n.east, "once", "--operation", "acme/release.publish", "--subject", "shop-1.4.1", "--key", "build-4466", "--", "true").Run())
	_ = s.JobCommand(n.east, append([]string{"run", "--scope", billing, "--holder", "infrastructure-apply:billing-118", "--",
		"forgeyard", "effect", "--provider", "plans", "--operation", "apply", "--key", "plan-7"}, dies...)...).Run()
	s.waitForOutput("blocked", "explain", billing)
	s.startJob(n.east, "deployment:billing-api-77", billing, "--patient")
}

// loseZone kills two nodes, one of them in the middle of a call.
func (n *incidentStack) loseZone() {
	s, scopes := n.stack, serviceScopes(9)
	first, second := s.startNode("runner-eu-west-2-0301", "eu-west-2c", shortSession()), s.startNode("runner-eu-west-2-0302", "eu-west-2c", shortSession())
	s.acquireScopes(first, "deployment:basket-195", scopes[:4]...)
	s.acquireScopes(second, "deployment:catalogue-653", scopes[4:8]...)
	s.acquireScopes(second, "run:ui-smoke-551", phone)
	s.sendHangingWrite(s.acquireScopes(first, "deployment:payments-api-412", scopes[8]), "/plans/payments")
	s.waitForOutput("started", "evidence", scopes[8])
	require.Eventually(s.t, func() bool { return strings.Count(s.mustRun("nodes", "--health"), "eu-west-2c") >= 2 }, waitTimeout, often, "both have told their place")
	require.NoError(s.t, first.Kill())
	require.NoError(s.t, second.Kill())
	s.waitForOutput("8 of 10 had no request in flight", "blocked")
}

// The browser goes through every page and every decision of one night.
func TestChromiumDrivesEveryPage(t *testing.T) {
	t.Parallel()
	program := findChromium(t)
	db, err := pgtest.New(t.Context(), pgtest.Options{})
	require.NoError(t, err)
	t.Cleanup(db.Stop)
	lab := map[string]any{"devices": []any{ // without nodes, because a host that is down needs an operator
		map[string]any{"scope": phone, "labels": map[string]any{"model": "pixel8"}},
		map[string]any{"scope": "acme/device:rack-2", "labels": map[string]any{"model": "pixel7", "note": "<b>cracked</b>"}},
	}}
	n := &incidentStack{stack: startStack(t, cluster.Serving{PostgresURL: db.URL("postgres"), More: lab})}
	n.signInAs("oncall-1")
	b := newBrowser(t, program, n.stack)
	b.runStep("begin", true)
	b.visitPage("/", "sign-in", "with your token")
	b.signIn(tokenOf("oncall-1"))
	require.Empty(t, b.runStep("run", "document.cookie"))
	b.checkPage("calm", "Nothing needs you.")
	require.NotContains(t, b.runStep("run", "document.body.innerText"), "This page has changed")
	b.visitPage("/leases", "first-day", "None is held.")

	b.runStep("run", "window.sameDocument = true")
	n.causeIncidents()
	b.runStep("see", "deployment web-6")
	require.Equal(t, "true", b.runStep("run", "window.sameDocument"), "the page has changed without a reload")

	visitPages(b, n)
	byKeyboard(b)
	reopenWhatWasChecked(b)
	forceRelease(b, n)
	smallDecisions(b, n)
	asDeveloper(b, n)

	db.Kill()
	b.runStep("open", "/")
	b.checkErrorPage("error", "The authority cannot read its database", "503")
}

func visitPages(b *browser, n *incidentStack) {
	b.visitPage("/leases", "leases", "are held")
	b.visitPage("/leases?q=serach-staging", "empty", "Did you mean")
	b.visitPage("/leases?state=ended", "leases-ended", "have ended")
	b.visitPage(scopePage(site), "scope-history", "CI job")
	b.runStep("click", "deployment site-31")
	b.checkPage("lease", "PUT /plans/web")
	b.visitPage("/waiting", "waiting", "Chains of waiting jobs")
	b.visitPage("/find?q=web", "find", "is in no scope")
	b.visitPage("/find?q=web-7", "job", "web-7 waits for prod.")
	b.visitPage("/find?q=billing-api-77", "job-blocked", "The scope is blocked until an operator has checked it.")
	b.visitPage("/find?q=storefront-912", "job-frozen", "No deployments until Monday.")
	b.visitPage("/find?q="+n.refusal, "job-refused", "nightly-12 did not get prod.")
	b.visitPage("/reservations", "reservations", "Nothing new starts in acme/environment:eu-*")
	b.visitPage("/calls", "calls", "2 writes and 1 key have an unknown outcome.")
	b.visitPage("/nodes", "nodes", "2 in eu-west-2c are silent")
	b.runStep("click", "runner-eu-west-1-0412")
	b.checkPage("node", "The sidecar was paused")
	b.visitPage("/scopes", "scopes", "CI job")
	b.visitPage("/devices", "devices", "model=pixel7")
	b.runStep("open", "/no-such-page")
	b.checkErrorPage("not-found", "To the first page", "404")
	b.visitPage("/authority", "authority", "Replicas")
	b.visitPage("/sites", "sites-none", "has no other site")
	b.visitPage("/legend", "legend", "The shape says what you have to do.")
	b.visitPage("/", "needs-you", "deployment web-6 holds prod")
	b.runStep("click", "See the queue")
	b.checkPage("scope", "is held by deployment web-6")
	b.runStep("fill", "Holders and queue at", "20s ago")
	b.runStep("click", "Show")
	b.checkPage("scope-at", "was held by deployment web-6")
}

func byKeyboard(b *browser) {
	b.runStep("open", "/legend")
	b.runStep("keys", "Tab")
	require.Equal(b.t, "Skip to the page", b.runStep("run", "document.activeElement.textContent"))
	b.runStep("keys", "/", "billing", "Enter")
	b.checkPage("scope-blocked", "Three steps to open it")
}

func reopenWhatWasChecked(b *browser) {
	b.runStep("tick", "It was not done")
	b.runStep("fill", "What did you check?", "the provider still has plan 6")
	b.runStep("click", "Record and reopen")
	b.runStep("see", "1 scope is open again.")
	b.visitPage("/blocked", "blocked", "One decision can open 8.")
	b.runStep("click", "tick all")
	b.runStep("click", "Preview")
	b.checkPage("blocked-preview", "Scopes reopened")
	b.runStep("fill", "What did you check?", "the zone has no power, every service runs the version of before")
	b.runStep("click", "Reopen 8 scopes")
	b.checkPage("blocked-done", "8 scopes are open again.")
	b.runStep("open", scopePage(serviceScopes(9)[8]))
	b.runStep("click", "Open it without a check")
	b.checkPage("force-release-unseen", "stays unknown")
	b.runStep("fill", "Why is no check possible?", "the provider is in the same zone")
	b.runStep("tick", "I accept")
	b.runStep("fill", "Type the name", "service-09-eu-west")
	b.runStep("click", "without a check")
	b.runStep("see", "is free.")
}

func forceRelease(b *browser, n *incidentStack) {
	b.visitPage("/force-release?s="+orders, "force-release-open", "A write is in flight.")
	b.visitPage("/force-release?s="+prod, "force-release", "The result depends on how web-6 stops")
	b.runStep("fill", "Why?", "hangs in a health check, owner agreed")
	b.runStep("fill", "Type the name", "web-6")
	require.NoError(b.t, n.east.Pause()) // so that the lease drains for a while
	b.runStep("click", "End web-6")
	b.checkPage("scope-ending", "is being taken from web-6")
	require.NoError(b.t, n.east.Resume())
	code, log := n.web6.wait()
	require.Equal(b.t, 115, code)
	require.Contains(b.t, log, "hangs in a health check")
}

func smallDecisions(b *browser, n *incidentStack) {
	late := n.startJob(n.east, "deployment:docs-3", "acme/environment:docs")
	b.runStep("open", "/force-release?s=acme/environment:docs")
	b.runStep("fill", "Why?", "hangs")
	b.runStep("fill", "Type the name", "docs-3")
	late.stop()
	late.wait()
	n.startJob(n.east, "deployment:docs-4", "acme/environment:docs")
	b.runStep("click", "End docs-3")
	b.checkErrorPage("force-release-late", "docs-4 holds docs now.", "409")

	n.startJob(n.east, "deployment:docs-5", "acme/environment:docs")
	n.startJob(n.east, "deployment:docs-6", "acme/environment:docs")
	b.runStep("open", "/find?q=docs-6")
	b.runStep("click", "Raise its priority")
	b.runStep("fill", "New priority", "30")
	b.runStep("click", "Preview")
	b.checkPage("priority", "docs-6 is then 1st in the queue")
	b.runStep("fill", "Why?", "a wrong price is online")
	b.runStep("click", "Move docs-6")
	require.Regexp(b.t, `(?s)docs-6.*docs-5`, n.mustRun("waiters", "--scope", "acme/environment:docs"))

	b.runStep("open", "/freeze")
	b.runStep("fill", "Scopes", "acme/environment:service-*")
	b.runStep("click", "Preview")
	b.checkPage("freeze", "9 scopes")
	b.runStep("fill", "Until", "3h")
	b.runStep("fill", "Why?", "the zone comes back")
	b.runStep("click", "Preview")
	b.runStep("click", "Freeze 9 scopes")
	b.runStep("click", "Lift acme/environment:service-*")
	b.checkPage("lift", "Lift the freeze")
	b.runStep("fill", "Why?", "it is back")
	b.runStep("click", "Lift the freeze")
	b.runStep("open", "/reserve")
	b.runStep("fill", "Scope", "acme/test-account:qa")
	b.runStep("fill", "For how long", "2h")
	b.runStep("click", "Preview")
	b.checkPage("reserve", "The reservation would be accepted.")
	b.runStep("click", "Reserve it")
	b.runStep("see", "1 unit for oncall-1")
	b.runStep("open", "/calls")
	b.runStep("click", "Resolve : build-4471")
	b.checkPage("key", "Resolve a key")
	b.runStep("tick", "It succeeded")
	b.runStep("fill", "What did you check?", "the registry has shop 1.4.2")
	b.runStep("click", "Resolve the key")
	b.runStep("see", "Writes and keys")
	b.visitPage("/revoke?n=runner-eu-west-2-0301", "revoke", "Ask admin.")
	b.visitPage("/audit", "audit", "reopened 8 scopes")
}

// asDeveloper has neither JavaScript nor a right to decide.
func asDeveloper(b *browser, n *incidentStack) {
	b.runStep("begin", false)
	b.runStep("open", scopePage("acme/environment:docs"))
	b.signIn(tokenOf("developer"))
	b.runStep("see", "Ask admin, oncall-1 and oncall-2.")
	b.runStep("begin", true)
	b.runStep("open", "/")
	b.signIn(n.adminToken())
	b.runStep("open", "/node?n=runner-eu-west-2-0301")
	b.runStep("click", "Revoke")
	b.runStep("fill", "Why?", "its disk is gone")
	b.runStep("fill", "Type the name", "runner-eu-west-2-0301")
	b.runStep("click", "Revoke runner")
	b.runStep("see", "was revoked by admin")
	require.Empty(b.t, b.runStep("problems"))
}
