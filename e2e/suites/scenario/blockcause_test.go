package scenario_test

import (
	"net/http"
	"net/http/httptest"
	"os"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/e2e/internal/poll"
	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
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
	providers := []cluster.Provider{{Name: "plans", URL: plans.URL}, {Name: "db", URL: "tcp://" + plans.Listener.Addr().String()}}
	node := b.StartSidecar(cluster.SidecarConfig{Node: "node-a", Session: longSession(), Providers: providers})
	post := func(status string) string {
		return `curl -s -o /dev/null -H "Respond: ` + status + `" -d v1 "$FORGEYARD_URL_PLANS/rollouts?token=secret"`
	}
	run := func(command string) string { return "forgeyard run --scope $S -- sh -c '" + command + "' || true" }
	for name, tc := range map[string]struct{ script, cause string }{
		"accepted":   {run(post("202")), "POST /rollouts at plans got 202, so it may still be running"},
		"redirected": {run(post("302")), "POST /rollouts at plans got 302, so it may have been applied"},
		"unanswered": {run(post("none")), "POST /rollouts at plans got no response, so it may have been applied"},
		"killed":     {run("kill -9 $$"), "a job crashed: the command `sh` was killed, so its outcome is unknown"},
		"cut":        {run(`curl -s "http://$FORGEYARD_ADDR_DB/"`), "the connection to db did not end cleanly, so its work may still be running"},
		"several":    {run(post("503") + "; " + post("202")), "POST /rollouts at plans got 503, so it may have been applied, and 1 more effect"},
		"steps": {
			`eval "$(forgeyard acquire --scope $S --for 1h --with-key)"; ` + post("503") + "; forgeyard release",
			"POST /rollouts at plans got 503, so it may have been applied",
		},
	} {
		scope := "acme/environment:" + name
		printed := b.runScriptAsJob(node, 0, "S="+scope+"; "+tc.script)
		requireAdviceForJob(t, printed, scope, tc.cause)
		b.requireAdviceWorks(node, scope, tc.cause)
	}
}

func TestBlockedScope_AJobWhoseScopeIsNotKeptGetsTheSentence(t *testing.T) {
	t.Parallel()
	const scope, cause = "acme/environment:unkept", "POST /rollouts at plans got 202, so it may still be running"
	b := startReconcilingBench(t)
	plans := httptest.NewServer(http.HandlerFunc(respondAsAsked))
	t.Cleanup(plans.Close)
	node := b.StartSidecar(cluster.SidecarConfig{Node: "node-a", Session: longSession(), Providers: []cluster.Provider{{Name: "plans", URL: plans.URL}}})
	const post = `curl -s -H "Respond: 202" -d v1 "$FORGEYARD_URL_PLANS/rollouts"`
	printed := b.runScriptAsJob(node, 117, "forgeyard run --scope "+scope+" --wait 1m --lineage build-41 --keep-for 1m -- sh -c '"+post+"'")
	require.Contains(t, printed, "is not kept")
	requireAdviceForJob(t, printed, scope, cause)
}

func TestBlockedScope_AfterASilentNodeTheAdvisedStepWorks(t *testing.T) {
	t.Parallel()
	const scope = "acme/environment:silent"
	b := startReconcilingBench(t)
	node := b.StartSidecar(cluster.SidecarConfig{Node: "node-a", Session: longSession()})
	held := b.holdAndKillNode(scope)
	b.waitUntilExplained(scope, scope+" is blocked: ")
	b.requireAdviceWorks(node, scope, "node node-b went silent, and lease "+held.GetLease()+" of deployment:web-41 expired before it was released")
}

func TestBlockedScope_AfterADataLossTheAdvisedStepWorks(t *testing.T) {
	t.Parallel()
	const scope = "acme/environment:restored"
	b := startReconcilingBench(t)
	node := b.StartSidecar(cluster.SidecarConfig{Node: "node-a", Session: longSession()})
	b.holdAndKillNode(scope)
	require.NoError(t, b.Authority.Stop())
	require.NoError(t, b.Authority.Recover("a restore"))
	require.NoError(t, b.Authority.Resurrect(t.Context()))
	b.waitUntilExplained(scope, " --without node-b --seen")
	b.requireAdviceWorks(node, scope, "recovery was requested: a restore, so work that the database has forgotten may still be running")
}

// holdAndKillNode acquires the scope on node-b, which then vanishes.
func (b *bench) holdAndKillNode(scope string) *pb.HoldEvent {
	b.t.Helper()
	node := b.StartSidecar(cluster.SidecarConfig{Node: "node-b", Session: longSession()})
	request := &pb.HoldRequest{Scope: scope, Holder: &pb.Holder{Kind: "deployment", Id: "web-41"}, Pid: int32(os.Getpid()), Wait: durationpb.New(time.Minute)}
	held, err := node.Local().Acquire(timeoutContext(b.t, waitTimeout), request)
	require.NoError(b.t, err)
	require.NoError(b.t, node.Kill())
	return held
}

func (b *bench) waitUntilExplained(scope, text string) {
	b.t.Helper()
	var printed string
	isExplained := poll.Until(3*time.Minute, 500*time.Millisecond, func() bool {
		printed = b.MustRun("explain", scope)
		return strings.Contains(printed, text)
	})
	require.True(b.t, isExplained, printed)
}

func requireAdviceForJob(t *testing.T, printed, scope, cause string) {
	t.Helper()
	require.Contains(t, printed, scope+" is blocked: "+cause)
	require.Contains(t, printed, lease.AdviseAtBlock(scope))
	require.NotRegexp(t, "secret|forgeyard effects", printed)
}

// requireAdviceWorks checks that the next job and an operator are told the cause. It pastes the advised
// command into a shell, and requires that the next job then runs.
func (b *bench) requireAdviceWorks(node *cluster.Sidecar, scope, cause string) {
	b.t.Helper()
	next := "forgeyard run --scope " + scope + " true"
	requireAdviceForJob(b.t, b.runScriptAsJob(node, 118, next), scope, cause)
	_, err := node.Local().Acquire(b.t.Context(), &pb.HoldRequest{Scope: scope, Pid: int32(os.Getpid())})
	require.Error(b.t, err)
	requireAdviceForJob(b.t, err.Error(), scope, cause)

	explained := b.MustRun("explain", scope)
	b.t.Log(regexp.MustCompile(scope + " is blocked: .*").FindString(explained))
	advised := regexp.MustCompile(`forgeyard reopen .*`).FindString(explained)
	require.NotEmpty(b.t, advised, explained)
	for _, command := range []string{"explain " + scope, "evidence " + scope, "blocked --scope " + scope} {
		printed := b.MustRun(strings.Fields(command)...)
		require.Contains(b.t, printed, cause, command)
		require.Contains(b.t, shortenEpochFlags(printed), shortenEpochFlags(advised), command)
	}
	asOperator := " -c " + b.Authority.OperatorConfig
	if strings.Contains(advised, "OUTCOME") {
		require.Contains(b.t, advised, " --effect ")
		require.Contains(b.t, b.runScriptAsJob(node, 2, advised+asOperator), "must be succeeded, failed or unknown")
	}
	b.runScriptAsJob(node, 0, strings.ReplaceAll(advised, "OUTCOME", "failed")+asOperator)
	b.runScriptAsJob(node, 0, next)
}
