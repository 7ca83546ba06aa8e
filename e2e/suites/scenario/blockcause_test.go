package scenario_test

import (
	"net/http"
	"net/http/httptest"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/shared/lease"
)

// respondAsAsked responds with the status in the header Respond, and not at all without it.
func respondAsAsked(w http.ResponseWriter, r *http.Request) {
	status, err := strconv.Atoi(r.Header.Get("Respond"))
	if err != nil {
		panic(http.ErrAbortHandler)
	}
	w.WriteHeader(status)
}

func TestBlockedScope_AllReadersGetOneSentenceAndAStepThatWorks(t *testing.T) {
	t.Parallel()
	b := startReconcilingBench(t)
	plans := httptest.NewServer(http.HandlerFunc(respondAsAsked))
	t.Cleanup(plans.Close)
	node := b.startSidecar(cluster.SidecarConfig{Node: "node-a", Session: longSession(), Providers: []cluster.Provider{{Name: "plans", URL: plans.URL}}})
	post := func(status string) string {
		return `curl -s -o /dev/null -H "Respond: ` + status + `" -d v1 "$FORGEYARD_URL_PLANS/rollouts?token=secret"`
	}
	run := func(command string) string { return "forgeyard run --scope $S -- sh -c '" + command + "' || true" }
	for name, tc := range map[string]struct{ script, cause string }{
		"accepted":   {run(post("202")), "POST /rollouts at plans got 202, so it may still be running"},
		"redirected": {run(post("302")), "POST /rollouts at plans got 302, so it may have been applied"},
		"unanswered": {run(post("none")), "POST /rollouts at plans got no response, so it may have been applied"},
		"killed":     {run("kill -9 $$"), "the command `sh` was killed, so its outcome is unknown"},
		"several":    {run(post("503") + "; " + post("202")), "POST /rollouts at plans got 503, so it may have been applied, and 1 more effect"},
		"steps": {
			`eval "$(forgeyard acquire --scope $S --for 1h --with-key)"; ` + post("503") + "; forgeyard release",
			"POST /rollouts at plans got 503, so it may have been applied",
		},
	} {
		scope := "acme/environment:" + name
		sentence := scope + " is blocked: " + tc.cause
		next := "forgeyard run --scope " + scope + " true"
		for _, printed := range []string{b.runAsJob(node, 0, "S="+scope+"; "+tc.script), b.runAsJob(node, 118, next)} {
			require.Contains(t, printed, sentence)
			require.Contains(t, printed, lease.AskOperator)
			require.NotRegexp(t, "secret|forgeyard effects", printed)
		}
		advised := regexp.MustCompile(`forgeyard (reopen .*)`).FindStringSubmatch(b.runAsOperator("explain", scope))
		require.NotNil(t, advised, name)
		for _, command := range []string{"explain " + scope, "evidence " + scope, "blocked --scope " + scope} {
			printed := b.runAsOperator(strings.Fields(command)...)
			require.Contains(t, printed, tc.cause, command)
			require.Contains(t, printed, advised[0], command)
		}
		b.runAsOperator(strings.Fields(strings.ReplaceAll(advised[1], "succeeded|failed", "failed"))...)
		b.runAsJob(node, 0, next)
	}
}
