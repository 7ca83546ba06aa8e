package dashboard_test

import (
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/oklog/ulid/v2"
	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/e2e/web"
	"github.com/forgeyard/concurrency/shared/testkit/pgtest"
)

func TestContradiction_IsRefusedAndAudited(t *testing.T) {
	t.Parallel()
	stores := map[string]func(*testing.T) cluster.Serving{
		"sqlite":   func(*testing.T) cluster.Serving { return cluster.Serving{} },
		"postgres": func(t *testing.T) cluster.Serving { return cluster.Serving{PostgresURL: pgtest.Database(t)} },
	}
	cases := map[string]func(*twoOperators){
		"after a reopening": contradictAfterReopening,
		"after a later job": giveOutcomeAfterLaterJob,
		"under a claim":     contradictUnderClaim,
		"of a key":          contradictKey,
	}
	for store, serving := range stores {
		for name, run := range cases {
			t.Run(store+" "+name, func(t *testing.T) {
				t.Parallel()
				run(startTwoOperators(t, serving(t)))
			})
		}
	}
}

func (o *twoOperators) requireCommand(code int, text string, args ...string) {
	o.t.Helper()
	got, out := o.RunAsOperator(args...)
	require.Contains(o.t, strings.Join(strings.Fields(out), " "), text, args)
	require.Equal(o.t, code, got, out)
}

func (o *twoOperators) postAsBob(path, body string) *web.Page {
	req, err := http.NewRequestWithContext(o.t.Context(), http.MethodPost, o.bob.Base+path, strings.NewReader(body))
	require.NoError(o.t, err)
	req.Header.Set("Authorization", "Bearer "+tokenOf("bob"))
	req.Header.Set("Content-Type", "application/json")
	req.Header.Set("Idempotency-Key", ulid.Make().String())
	return o.bob.requirePage(o.newVisitor().Do(req))
}

func (o *twoOperators) countContradictions(user string) int {
	return len(slices.DeleteFunc(o.readDecisions(user), func(l decisionLine) bool { return !isContradiction(l) }))
}

// removeOperatorFileOfJobs makes the commands of a job ask its sidecar.
func (o *twoOperators) removeOperatorFileOfJobs() {
	o.Env = slices.DeleteFunc(o.Env, func(entry string) bool { return strings.HasPrefix(entry, "FORGEYARD_CONFIG=") })
}

func contradictAfterReopening(o *twoOperators) {
	id := o.blockWithUnknownOrder()
	form := o.alice.open(scopePage(prod))
	seen := form.Value("epoch")
	o.alice.press(form, "Record and reopen", "outcome-"+id, "failed", "seen", "no order")

	const stored = "alice recorded the outcome failed"
	reopen := func(more ...string) []string { return append([]string{"reopen", prod, "--epoch", seen}, more...) }
	o.requireCommand(0, "alice reopened it", reopen("--seen", "a")...)
	o.requireCommand(0, stored, reopen("--effect", id, "--outcome", "failed", "--seen", "b")...)
	o.requireCommand(0, stored, reopen("--outcome", "unknown", "--seen", "c")...)
	require.Empty(o.t, o.readDecisions("admin"))

	for range 2 {
		o.requireCommand(118, stored, reopen("--effect", id, "--outcome", "succeeded", "--seen", "order 7")...)
	}
	require.Equal(o.t, 1, o.countContradictions("admin"), "a retry adds no line")
	o.requireCommand(118, stored, reopen("--outcome", "succeeded", "--seen", "order 7, without its id")...)
	require.Equal(o.t, 2, o.countContradictions("admin"))

	o.removeOperatorFileOfJobs()
	code, out := o.RunAsJob(o.node, reopen("--outcome", "succeeded", "--seen", "at the sidecar")...)
	require.Equal(o.t, 118, code, out)
	require.Contains(o.t, out, "contradicts")
	require.Regexp(o.t, `node \S+ as user .*at the sidecar`, o.mustRun("audit", prod, "--action", "effect-contradicted"))

	resolutions := `"resolutions": [{"effect": "` + id + `", "outcome": "succeeded", "seen": "order 7"}]`
	got := o.postAsBob("/v1/concurrency/reopen", `{"seen": "x", "scopes": [{"scope": `+strconv.Quote(prod)+`, "epoch": 1, `+resolutions+`}]}`)
	require.Contains(o.t, got.HTML, `"outcome-conflict"`)
	require.NotRegexp(o.t, `"open": *true`, got.HTML)
	require.Equal(o.t, 1, o.countContradictions("bob"))
}

func giveOutcomeAfterLaterJob(o *twoOperators) {
	o.blockWithUnknownOrder()
	o.mustRun("reconcile", prod, "--reason", "a long check")
	o.mustRun("reopen", prod, "--outcome", "succeeded", "--seen", "order 7")
	code, out := o.RunAsOperator("reopen", prod, "--outcome", "failed", "--seen", "no order")
	require.Equal(o.t, 118, code, out)
	require.NotContains(o.t, out, "--outcome is not recorded")
	require.Equal(o.t, 1, o.countContradictions("admin"))

	code, out = o.RunAsJob(o.node, "run", "--scope", prod, "true")
	require.Zero(o.t, code, out)
	cleanup := []string{"reopen", prod, "--outcome", "failed", "--seen", "a cleanup"}
	o.requireCommand(0, "--outcome is not recorded", cleanup...)
	o.removeOperatorFileOfJobs()
	code, out = o.RunAsJob(o.node, cleanup...)
	require.Zero(o.t, code, out)
	require.Equal(o.t, 1, o.countContradictions("admin"))
}

func contradictUnderClaim(o *twoOperators) {
	id := o.blockWithUnknownOrder()
	o.mustRun("reconcile", prod, "--reason", "a long check")
	o.mustRun("resolve", prod, "--effect", id, "--outcome", "failed", "--seen", "no order")

	code, out := o.RunAsOperator("resolve", prod, "--effect", id, "--outcome", "succeeded", "--seen", "order 7", "--reopen", "done")
	require.NotZero(o.t, code)
	require.Contains(o.t, out, "outcome-conflict")
	require.Equal(o.t, 1, o.countContradictions("admin"))
	require.Contains(o.t, o.mustRun("blocked"), prod, "the reopening in the same request is refused too")

	o.mustRun("resolve", prod, "--reopen", "no order")
	_, out = o.RunAsOperator("reconcile", prod, "--reason", "late")
	require.Contains(o.t, out, "admin reopened it")
}

func contradictKey(o *twoOperators) {
	form, err := url.Parse(o.loseKeyOutcome())
	require.NoError(o.t, err)
	attempt := form.Query().Get("attempt")
	resolve := func(outcome, seen string) []string {
		return []string{"idempotency", "resolve", attempt, "--outcome", outcome, "--seen", seen}
	}
	o.requireCommand(0, "resolved by", resolve("not-executed", "nothing there")...)
	o.requireCommand(0, "nothing was changed", resolve("not-executed", "still nothing")...)
	require.Zero(o.t, o.countContradictions("admin"))

	code, out := o.RunAsOperator(resolve("failed", "half of it")...)
	require.NotZero(o.t, code)
	require.Contains(o.t, out, "admin recorded the outcome not-executed")
	require.Equal(o.t, 1, o.countContradictions("admin"))

	got := o.postAsBob("/v1/concurrency/idempotency/resolve", `{"attempt": "`+attempt+`", "state": "succeeded", "seen": "v1 is there"}`)
	require.Equal(o.t, http.StatusBadRequest, got.Status)
	require.Contains(o.t, got.HTML, `"outcome-conflict"`)
	require.Equal(o.t, 1, o.countContradictions("bob"))
}
