package dashboard_test

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/e2e/web"
)

// resultCase sends each form with one of these paths three times: twice as alice, and then as bob.
type resultCase struct {
	name  string
	run   func(*twoOperators)
	paths []string
}

func resultCases() []resultCase {
	return []resultCase{
		{"outcome", resendOutcome, []string{"/scope"}},
		{"group of scopes", resendGroupReopening, []string{"/blocked"}},
		{"key", resendKeyOutcome, []string{"/key"}},
		{"priority", resendPriority, []string{"/priority"}},
		{"force release", resendForceRelease, []string{"/force-release"}},
		{"open unchecked", resendOpenUnchecked, []string{"/open-unchecked"}},
		{"freeze", resendFreeze, []string{"/freeze"}},
		{"lift", resendLift, []string{"/lift"}},
		{"reserve", resendReservation, []string{"/reserve"}},
		{"drain", resendDrain, []string{"/drain"}},
		{"revoke", resendRevocation, []string{"/revoke"}},
		{"sites", resendSiteForms, []string{"/standby", "/handover", "/cancel-handover", "/take-over", "/open-domain"}},
	}
}

func TestResultPage_AgreesWithAuditLog(t *testing.T) {
	t.Parallel()
	for _, c := range resultCases() {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			o := startTwoOperators(t, cluster.Serving{More: asSite(t, "east")})
			c.run(o)
			require.Subset(t, o.sentPaths, c.paths)
		})
	}
}

// The test asks the server, so that it does not depend on how the routes are declared.
func TestResultCases_CoverEachPostRoute(t *testing.T) {
	t.Parallel()
	covered := []string{"/sign-in", "/sign-out", "/theme"} // these decide nothing
	for _, c := range resultCases() {
		covered = append(covered, c.paths...)
	}
	v := startStack(t, cluster.Serving{}).newVisitor()
	var routes []string
	for _, path := range listWordsOfDashboard(t) {
		if v.requirePage(v.Post(t.Context(), path, nil)).Status != http.StatusNotFound {
			routes = append(routes, path)
		}
	}
	require.ElementsMatch(t, covered, routes, "add the form to resultCases")
}

// listWordsOfDashboard returns each string of the dashboard's code that could name a route, as a path.
func listWordsOfDashboard(t *testing.T) []string {
	files, err := filepath.Glob("../../../authority/internal/dashboard/*.go")
	require.NoError(t, err)
	paths := map[string]bool{}
	for _, name := range files {
		text, err := os.ReadFile(name)
		require.NoError(t, err)
		for _, m := range regexp.MustCompile(`"(?:POST )?/?([a-z][a-z-]*(?:/[a-z-]+)*)"`).FindAllSubmatch(text, -1) {
			paths["/"+string(m[1])] = true
		}
	}
	return slices.Sorted(maps.Keys(paths))
}

// twoOperators is a stack with one node, and the administrators alice and bob.
type twoOperators struct {
	*stack
	node       *cluster.Sidecar
	alice, bob visitor
	sentPaths  []string
}

func startTwoOperators(t *testing.T, serving cluster.Serving) *twoOperators {
	o := &twoOperators{stack: startStack(t, serving)}
	people := operatorConfig(o.adminToken())
	for _, name := range []string{"alice", "bob"} {
		sum := sha256.Sum256([]byte(tokenOf(name)))
		token := map[string]any{"name": name, "sha256": hex.EncodeToString(sum[:]), "roles": []string{"concurrency.admin"}, "tenants": []string{"*"}}
		people["tokens"] = append(people["tokens"].([]any), token)
	}
	require.NoError(t, o.Authority.Reconfigure("people", people))
	o.alice = o.signInAs("alice")
	o.bob = o.signInAs("bob")
	o.node = o.startNode("node-a", "", steadySession())
	return o
}

type decisionLine struct{ Action, Reason string }

// readDecisions returns the audit lines of an operator, the newest first.
func (o *twoOperators) readDecisions(user string) []decisionLine {
	var log struct{ Entries []decisionLine }
	out, err := o.OperatorCommand("audit", "--actor", user, "-o", "json").Output()
	require.NoError(o.t, err)
	require.NoError(o.t, json.Unmarshal(out, &log))
	return log.Entries
}

// resentForm is a form that both operators open before either sends it.
type resentForm struct {
	open       func(visitor) *web.Page
	button     string
	textField  string   // that the audit log keeps; empty: the form has none
	alice, bob []string // the other fields
	// contradicts is true if bob's answer must be refused, and must reach the audit log.
	contradicts bool
	// isAlwaysRecorded is true for a decision that gets an audit line even if it was made before.
	isAlwaysRecorded bool
	// waitsForSite is true if the form is refused until the other site has responded, or has been down for long enough.
	waitsForSite bool
}

var (
	saysUnchanged    = regexp.MustCompile(`(?i)nothing (more )?was (changed|recorded|ended)|was sent before|was not recorded`)
	saysTextIsLogged = regexp.MustCompile(`(?i)audit log has your`)
)

// resend requires that each of the three result pages agrees with the audit log.
func (o *twoOperators) resend(f resentForm) {
	o.t.Helper()
	ofAlice := f.open(o.alice)
	ofBob := f.open(o.bob)
	action, _, err := ofAlice.Form(f.button)
	require.NoError(o.t, err)
	path, _, _ := strings.Cut(action, "?")
	o.sentPaths = append(o.sentPaths, path)

	page, added := o.send(f, "alice", ofAlice, f.alice)
	if f.waitsForSite {
		require.Eventually(o.t, func() bool {
			if len(added) == 0 {
				page, added = o.send(f, "alice", ofAlice, f.alice)
			}
			return len(added) > 0
		}, waitTimeout, often)
	}
	require.NotEmpty(o.t, added, "%s: the first decision is stored: %s", path, page)

	page, added = o.send(f, "alice", ofAlice, f.alice)
	assert.Equal(o.t, f.isAlwaysRecorded, len(added) > 0, "%s: the same form again: %s", path, page)

	page, added = o.send(f, "bob", ofBob, f.bob)
	assert.Equal(o.t, f.contradicts, slices.ContainsFunc(added, isContradiction), "%s: %s", path, page)
	if len(added) == 0 || f.contradicts || f.isAlwaysRecorded {
		assert.Contains(o.t, page, "alice", "%s names who has decided before", path)
	}
}

func isContradiction(l decisionLine) bool { return strings.HasSuffix(l.Action, "-contradicted") }

// send sends a form, and compares its result page with the audit lines that it has added.
func (o *twoOperators) send(f resentForm, user string, form *web.Page, fields []string) (page string, added []decisionLine) {
	o.t.Helper()
	text := fmt.Sprintf("words %x", sha256.Sum256([]byte(user+f.button)))[:14] // without the user's name
	if f.textField != "" {
		fields = append(slices.Clone(fields), f.textField, text)
	}
	before := len(o.readDecisions(user))
	page = o.alice.press(form, f.button, fields...).Text() // the form knows its own client
	all := o.readDecisions(user)
	added = all[:len(all)-before]

	what := fmt.Sprintf("%q by %s added %v, and says: %s", f.button, user, added, page)
	isRefused := slices.ContainsFunc(added, isContradiction)
	hasText := slices.ContainsFunc(added, func(l decisionLine) bool { return strings.Contains(l.Reason, text) })
	assert.Equal(o.t, len(added) == 0 || isRefused, saysUnchanged.MatchString(page), what)
	assert.Equal(o.t, isRefused, strings.Contains(page, "contradicts the stored"), what)
	if saysTextIsLogged.MatchString(page) || len(added) > 0 && f.textField != "" {
		assert.True(o.t, hasText, what)
	}
	return page, added
}

func pageWith(path, text string) func(visitor) *web.Page {
	return func(v visitor) *web.Page { return v.waitForText(path, text) }
}

// blockWithUnknownOrder blocks prod with one effect that has a key, and returns the id of that effect.
func (o *twoOperators) blockWithUnknownOrder() string {
	const order = `forgeyard effect --provider shop --operation order --key order-1 -- sh -c 'kill -9 $$'; true`
	o.RunAsJob(o.node, "run", "--scope", prod, "--", "sh", "-c", order)
	return o.alice.waitForText(scopePage(prod), "Record and reopen").Value("call")
}

// loseKeyOutcome leaves a key without an outcome, and returns the path of its form.
func (o *twoOperators) loseKeyOutcome() string {
	o.RunAsJob(o.node, "once", "--operation", "acme/publish", "--subject", "shop", "--key", "v1", "--", "sh", "-c", "kill -9 $$")
	return o.alice.click(o.alice.waitForText("/calls", "and 1 key have"), "Resolve: v1").URL.RequestURI()
}

func resendOutcome(o *twoOperators) {
	field := "outcome-" + o.blockWithUnknownOrder()
	o.resend(resentForm{
		open: pageWith(scopePage(prod), "Record and reopen"), button: "Record and reopen", textField: "seen",
		alice: []string{field, "failed"}, bob: []string{field, "succeeded"}, contradicts: true,
	})
}

func resendGroupReopening(o *twoOperators) {
	dying := o.startNode("node-b", "", shortSession())
	o.acquireScopes(dying, "run:fleet", serviceScopes(2)...)
	require.NoError(o.t, dying.Kill())
	o.alice.waitForText("/", "For 2 the holder's node has not reported")
	o.resend(resentForm{open: pageWith("/blocked?select=all", "Reopen the ticked"), button: "Reopen the ticked", textField: "seen"})
}

func resendKeyOutcome(o *twoOperators) {
	o.resend(resentForm{
		open: pageWith(o.loseKeyOutcome(), "Resolve the key"), button: "Resolve the key", textField: "seen",
		alice: []string{"outcome", "rerun"}, bob: []string{"outcome", "succeeded"}, contradicts: true,
	})
}

func resendPriority(o *twoOperators) {
	holder := o.startJob(o.node, "run:web-6", prod)
	o.startJob(o.node, "run:hotfix", prod)
	id := o.alice.waitForText("/find?q=hotfix", "hotfix waits").URL.Query().Get("id")
	f := resentForm{open: pageWith("/priority?id="+id, "Move hotfix"), button: "Move hotfix", textField: "reason"}
	f.alice, f.bob = []string{"priority", "30"}, []string{"priority", "20"}
	o.resend(f)
	f.alice, f.bob = []string{"priority", "40"}, []string{"priority", "40"}
	o.resend(f)

	late := f.open(o.bob)
	holder.stop()
	o.waitForOutput("run:hotfix", "leases")
	page, added := o.send(f, "bob", late, []string{"priority", "50"})
	require.Empty(o.t, added)
	require.Contains(o.t, page, "was granted already")
}

func resendForceRelease(o *twoOperators) {
	o.acquireScopes(o.node, "run:web-6", prod)
	holder := []string{"holder", "web-6"}
	o.resend(resentForm{open: pageWith("/force-release?s="+prod, "End web-6"), button: "End web-6", textField: "reason", alice: holder, bob: holder})
}

func resendOpenUnchecked(o *twoOperators) {
	o.blockWithUnknownOrder()
	fields := []string{"accept", "on", "name", "prod"}
	o.resend(resentForm{open: pageWith("/open-unchecked?s="+prod, "without a check"), button: "without a check", textField: "reason", alice: fields, bob: fields})
}

func resendFreeze(o *twoOperators) {
	o.acquireScopes(o.node, "run:web-6", prod)
	until := map[visitor]string{o.alice: "2h", o.bob: "3h"}
	open := func(v visitor) *web.Page { return v.press(v.open("/freeze"), "Preview", "on", prod, "until", until[v]) }
	o.resend(resentForm{open: open, button: "Freeze ", textField: "reason"})
}

func resendLift(o *twoOperators) {
	o.mustRun("freeze", prod, "--new", "--for", "2h", "--reason", "sale")
	open := func(v visitor) *web.Page { return v.click(v.waitForText("/reservations", "sale"), "Lift") }
	o.resend(resentForm{open: open, button: "Lift the freeze", textField: "reason"})
}

func resendReservation(o *twoOperators) {
	length := map[visitor]string{o.alice: "2h", o.bob: "3h"}
	open := func(v visitor) *web.Page { return v.press(v.open("/reserve"), "Preview", "on", prod, "for", length[v]) }
	o.resend(resentForm{open: open, button: "Reserve it", textField: "reason"})
}

func resendDrain(o *twoOperators) {
	const board = "acme/device:board-9"
	o.acquireScopes(o.node, "run:web-6", board)
	o.resend(resentForm{open: pageWith("/drain?s="+board, "Drain board-9"), button: "Drain board-9", textField: "reason", bob: []string{"cause", "other"}})
}

func resendRevocation(o *twoOperators) {
	name := []string{"name", "node-a"}
	o.resend(resentForm{
		open: pageWith("/revoke?n=node-a", "Revoke node-a"), button: "Revoke node-a", textField: "reason",
		alice: name, bob: name, isAlwaysRecorded: true,
	})
}

func resendSiteForms(o *twoOperators) {
	west := o.withWest()
	resend := func(path, button, textField string, fields ...string) {
		open := pageWith(domainPagePath(path, europe), button)
		o.resend(resentForm{open: open, button: button, textField: textField, alice: fields, bob: fields, waitsForSite: true})
	}
	resend("/standby", "Name it", "reason", "site", "west", "name", europe)
	require.Contains(o.t, o.MustRun("domains", "standby", europe, "--site", "west", "--reason", "again"), "alice named it")
	holder := o.startJob(o.node, "run:web-6", berlin)
	resend("/handover", "Hand it over", "reason", "site", "west", "name", europe)
	resend("/cancel-handover", "Keep it at east", "")
	require.Contains(o.t, o.MustRun("handover", europe, "--cancel"), "alice cancelled the last one")

	holder.stop()
	o.retryCommand("handover", europe, "--to", "west", "--reason", "closer")
	require.NoError(o.t, west.Authority.Kill())
	check := func(v visitor) *web.Page {
		form := v.open(domainPagePath("/take-over", europe))
		return v.pressUntilText("You say that", form, "Check", "from", "west", "down_since", "2 minutes ago", "reason", "fire")
	}
	name := []string{"name", "west"}
	o.resend(resentForm{open: check, button: "Take over from west", textField: "reason", alice: name, bob: name, waitsForSite: true})
	o.alice.waitForText(domainPagePath("/domain", europe), "State unseen")
	resend("/open-domain", "Open it", "seen", "scopes", "on", "name", europe)
}
