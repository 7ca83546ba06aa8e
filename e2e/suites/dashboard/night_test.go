package dashboard_test

import (
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/shared/pgtest"
)

const (
	billing = "acme/environment:billing"
	orders  = "acme/migration:orders-schema"
	phone   = "acme/device:pixel-8-rack-3"
	frozen  = "acme/environment:eu-storefront"
)

// night is a stack in which much has gone wrong.
type night struct {
	*stack
	east    *cluster.Sidecar
	web6    job
	refusal string // id
}

func origin(run, team string) []string {
	return []string{"--link", "https://ci.example.com/runs/" + run, "--by", team}
}

func (n *night) fall() {
	s := n.stack
	n.east = s.node("runner-us-east-0087", "us-east", steady())
	for _, holder := range []string{"deployment:web-3", "deployment:web-4", "deployment:web-5"} {
		_, err := n.east.Local().Release(s.t.Context(), s.hold(n.east, holder, prod).GetHoldKey())
		require.NoError(s.t, err)
	}
	n.web6 = s.job(n.east, "deployment:web-6", prod, origin("48213", "storefront")...)
	s.hang(s.hold(n.east, "job-attempt:m-118", orders), "/plans/batches")
	s.job(n.east, "deployment:web-7", prod, origin("48220", "search")...)
	s.job(n.east, "deployment:web-8", prod, "--scope", orders)
	s.job(n.east, "deployment:hotfix-9", prod, "--priority", "5")
	log, _ := s.command(n.east, "run", "--scope", prod, "--holder", "deployment:nightly-12", "--", "true").CombinedOutput()
	n.refusal = regexp.MustCompile(`[0-9A-Z]{26}`).FindString(string(log))
	require.NotEmpty(s.t, n.refusal, "%s", log)

	n.loseZone()
	shaky := s.node("runner-eu-west-1-0412", "eu-west-1", jumpy())
	s.hold(shaky, "deployment:search-api-1190", "acme/environment:search-staging")
	s.flap(shaky, 2)
	s.mustRun("freeze", "acme/environment:eu-*", "--until", "48h", "--reason", "no deployments until Monday")
	s.mustRun("reserve", "acme/signing-slot:hsm-eu-1", "--from", "20h", "--for", "4h", "--reason", "release 42")
	s.job(n.east, "deployment:storefront-912", frozen, "--patient")
	dies := []string{"--", "sh", "-c", "kill -9 $$"}
	_ = s.command(n.east, append([]string{"once", "--operation", "acme/release.publish", "--subject", "shop-1.4.2", "--key", "build-4471"}, dies...)...).Run()
	require.NoError(s.t, s.command(n.east, "once", "--operation", "acme/release.publish", "--subject", "shop-1.4.1", "--key", "build-4466", "--", "true").Run())
	_ = s.command(n.east, append([]string{"run", "--scope", billing, "--holder", "infrastructure-apply:billing-118", "--",
		"forgeyard", "effect", "--provider", "plans", "--operation", "apply"}, dies...)...).Run()
	s.until("blocked", "explain", billing)
	s.job(n.east, "deployment:billing-api-77", billing, "--patient")
}

// loseZone kills two nodes, one of them in the middle of a call.
func (n *night) loseZone() {
	s, scopes := n.stack, services(9)
	first, second := s.node("runner-eu-west-2-0301", "eu-west-2c", mortal()), s.node("runner-eu-west-2-0302", "eu-west-2c", mortal())
	s.hold(first, "deployment:basket-195", scopes[:4]...)
	s.hold(second, "deployment:catalogue-653", scopes[4:8]...)
	s.hold(second, "run:ui-smoke-551", phone)
	s.hang(s.hold(first, "deployment:payments-api-412", scopes[8]), "/plans/payments")
	s.until("started", "evidence", scopes[8])
	require.Eventually(s.t, func() bool { return strings.Count(s.mustRun("nodes", "--health"), "eu-west-2c") >= 2 }, waitTimeout, often, "both have told their place")
	require.NoError(s.t, first.Kill())
	require.NoError(s.t, second.Kill())
	s.until("8 of 10 had no request in flight", "blocked")
}

// The browser goes through every page and every decision of one night.
func TestChromiumDrivesEveryPage(t *testing.T) {
	t.Parallel()
	program := chromium(t)
	db, err := pgtest.New(t.Context(), pgtest.Options{})
	require.NoError(t, err)
	t.Cleanup(db.Stop)
	lab := inventory()
	lab["devices"] = append(lab["devices"].([]any), map[string]any{"scope": phone, "labels": map[string]any{"model": "pixel8"}})
	n := &night{stack: start(t, cluster.Serving{PostgresURL: db.URL("postgres"), More: lab})}
	n.as("oncall-1")
	b := newBrowser(t, program, n.stack)
	b.do("begin", true)
	b.visit("/", "sign-in", "with your token")
	b.signIn(tokenOf("oncall-1"))
	require.Empty(t, b.do("run", "document.cookie"))
	b.check("calm", "Nothing needs you.")
	require.NotContains(t, b.do("run", "document.body.innerText"), "This page has changed")
	b.visit("/leases", "first-day", "None is held.")

	b.do("run", "window.sameDocument = true")
	n.fall()
	b.do("see", "deployment web-6")
	require.Equal(t, "true", b.do("run", "window.sameDocument"), "the page has changed without a reload")

	visitPages(b, n)
	byKeyboard(b)
	reopenWhatWasChecked(b)
	forceRelease(b, n)
	smallDecisions(b, n)
	asDeveloper(b, n)

	db.Kill()
	b.do("open", "/")
	b.refused("error", "The authority cannot read its database", "503")
}

func visitPages(b *browser, n *night) {
	b.visit("/leases", "leases", "are held")
	b.visit("/leases?q=serach-staging", "empty", "Did you mean")
	b.visit("/leases?state=ended", "leases-ended", "have ended")
	b.visit("/waiting", "waiting", "Chains of waiting jobs")
	b.visit("/find?q=web", "find", "is in no scope")
	b.visit("/find?q=web-7", "job", "web-7 waits for prod.")
	b.visit("/find?q=billing-api-77", "job-blocked", "It is blocked until an operator has checked it.")
	b.visit("/find?q=storefront-912", "job-frozen", "No deployments until Monday.")
	b.visit("/find?q="+n.refusal, "job-refused", "nightly-12 did not get prod.")
	b.visit("/reservations", "reservations", "Nothing new starts in acme/environment:eu-*")
	b.visit("/calls", "calls", "2 calls and 1 key have an unknown outcome.")
	b.visit("/nodes", "nodes", "2 in eu-west-2c are silent")
	b.do("click", "runner-eu-west-1-0412")
	b.check("node", "The sidecar was paused")
	b.visit("/devices", "devices", "model=pixel7")
	b.do("open", "/no-such-page")
	b.refused("not-found", "To the first page", "404")
	b.visit("/authority", "authority", "Replicas")
	b.visit("/sites", "sites-none", "has no other site")
	b.visit("/legend", "legend", "The shape says what you have to do.")
	b.visit("/", "needs-you", "deployment web-6 holds prod")
	b.do("click", "See the queue")
	b.check("scope", "is held by deployment web-6")
	b.do("fill", "Holders and queue at", "20s ago")
	b.do("click", "Show")
	b.check("scope-at", "was held by deployment web-6")
}

func byKeyboard(b *browser) {
	b.do("open", "/legend")
	b.do("keys", "Tab")
	require.Equal(b.t, "Skip to the page", b.do("run", "document.activeElement.textContent"))
	b.do("keys", "/", "billing", "Enter")
	b.check("scope-blocked", "Three steps to open it")
}

func reopenWhatWasChecked(b *browser) {
	b.do("tick", "It was not done")
	b.do("fill", "What did you check?", "the provider still has plan 6")
	b.do("click", "Resolve and reopen")
	b.do("see", "1 scope is open again.")
	b.visit("/blocked", "blocked", "One decision can open 8.")
	b.do("click", "tick all")
	b.do("click", "Preview")
	b.check("blocked-preview", "Scopes reopened")
	b.do("fill", "What did you check?", "the zone has no power, every service runs the version of before")
	b.do("click", "Reopen 8 scopes")
	b.check("blocked-done", "8 scopes are open again.")
	b.do("open", scopePage(services(9)[8]))
	b.do("click", "Open it without a check")
	b.check("force-release-unseen", "stays unknown")
	b.do("fill", "Why is no check possible?", "the provider is in the same zone")
	b.do("tick", "I accept")
	b.do("fill", "Type the name", "service-09-eu-west")
	b.do("click", "without a check")
	b.do("see", "is free.")
}

func forceRelease(b *browser, n *night) {
	b.visit("/force-release?s="+orders, "force-release-open", "A call is in flight.")
	b.visit("/force-release?s="+prod, "force-release", "The result depends on how web-6 stops")
	b.do("fill", "Why?", "hangs in a health check, owner agreed")
	b.do("fill", "Type the name", "web-6")
	require.NoError(b.t, n.east.Pause()) // so that the lease drains for a while
	b.do("click", "End web-6")
	b.check("scope-ending", "is being taken from web-6")
	require.NoError(b.t, n.east.Resume())
	code, log := n.web6.wait()
	require.Equal(b.t, 115, code)
	require.Contains(b.t, log, "hangs in a health check")
}

func smallDecisions(b *browser, n *night) {
	late := n.job(n.east, "deployment:docs-3", "acme/environment:docs")
	b.do("open", "/force-release?s=acme/environment:docs")
	b.do("fill", "Why?", "hangs")
	b.do("fill", "Type the name", "docs-3")
	late.stop()
	late.wait()
	n.job(n.east, "deployment:docs-4", "acme/environment:docs")
	b.do("click", "End docs-3")
	b.refused("force-release-late", "docs-4 holds docs now.", "409")

	n.job(n.east, "deployment:docs-5", "acme/environment:docs")
	n.job(n.east, "deployment:docs-6", "acme/environment:docs")
	b.do("open", "/find?q=docs-6")
	b.do("click", "It cannot wait")
	b.do("fill", "New priority", "30")
	b.do("click", "Preview")
	b.check("priority", "docs-6 is then 1st in the queue")
	b.do("fill", "Why?", "a wrong price is online")
	b.do("click", "Move docs-6")
	require.Regexp(b.t, `(?s)docs-6.*docs-5`, n.mustRun("waiters", "--scope", "acme/environment:docs"))

	b.do("open", "/freeze")
	b.do("fill", "Scopes", "acme/environment:service-*")
	b.do("click", "Preview")
	b.check("freeze", "9 scopes")
	b.do("fill", "Until", "3h")
	b.do("fill", "Why?", "the zone comes back")
	b.do("click", "Freeze 9 scopes")
	b.do("click", "Lift acme/environment:service-*")
	b.check("lift", "Lift the freeze")
	b.do("fill", "Why?", "it is back")
	b.do("click", "Lift the freeze")
	b.do("open", "/reserve")
	b.do("fill", "Scope", "acme/test-account:qa")
	b.do("fill", "For how long", "2h")
	b.do("click", "Preview")
	b.check("reserve", "The reservation would be accepted.")
	b.do("click", "Reserve it")
	b.do("see", "1 unit for oncall-1")
	b.do("open", "/calls")
	b.do("click", "Resolve : build-4471")
	b.check("key", "Resolve a key")
	b.do("tick", "It succeeded")
	b.do("fill", "What did you check?", "the registry has shop 1.4.2")
	b.do("click", "Resolve the key")
	b.do("see", "Calls and keys")
	b.visit("/revoke?n=runner-eu-west-2-0301", "revoke", "Ask admin.")
	b.visit("/audit", "audit", "reopened 8 scopes")
}

// asDeveloper has neither JavaScript nor a right to decide.
func asDeveloper(b *browser, n *night) {
	b.do("begin", false)
	b.do("open", scopePage("acme/environment:docs"))
	b.signIn(tokenOf("developer"))
	b.do("see", "Ask admin, oncall-1 and oncall-2.")
	b.do("begin", true)
	b.do("open", "/")
	b.signIn(n.adminToken())
	b.do("open", "/node?n=runner-eu-west-2-0301")
	b.do("click", "Revoke")
	b.do("fill", "Why?", "its disk is gone")
	b.do("fill", "Type the name", "runner-eu-west-2-0301")
	b.do("click", "Revoke runner")
	b.do("see", "was revoked by admin")
	require.Empty(b.t, b.do("problems"))
}
