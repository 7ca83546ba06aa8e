package scenario_test

import (
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/encoding/protojson"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/e2e/internal/poll"
	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
)

// closedCase is one way to close a scope, with the verdict on it.
type closedCase struct {
	name     string
	scope    string
	close    func(closedBench)
	verdict  string // the cause, the step and the actor
	says     string // every view of both readers has this text, in upper or lower case
	isDenied bool   // a job may not reopen the scope
	isClean  bool
}

var closedCases = []closedCase{
	{
		name:    "a crash",
		scope:   "acme/environment:prod",
		close:   closedBench.crash,
		verdict: "unknown-outcome check-provider user",
		says:    "check the provider, then: forgeyard reopen",
	},
	{
		name:     "only operators reopen",
		scope:    "acme/environment:guarded",
		close:    closedBench.crash,
		verdict:  "unknown-outcome check-provider operator",
		says:     "check the provider",
		isDenied: true,
	},
	{
		name:    "a timed block",
		scope:   "acme/environment:timed",
		close:   closedBench.crash,
		verdict: "unknown-outcome await-time nobody",
		says:    "can keep the scope blocked: forgeyard reconcile",
	},
	{
		name:    "a stopped time",
		scope:   "acme/environment:timed",
		close:   closedBench.crashAndStopTime,
		verdict: "unknown-outcome check-provider user",
		says:    "nobody else can reopen the scope",
	},
	{
		name:    "a silent node",
		scope:   "acme/environment:timed",
		close:   closedBench.loseNode,
		verdict: "silent-node check-provider user",
		says:    "the time of reopen_after can begin",
		isClean: true,
	},
	{
		name:    "no reset hook",
		scope:   "acme/device:board",
		close:   closedBench.crash,
		verdict: "awaits-reset reset-by-hand user",
		says:    "reset it by hand, then: forgeyard reopen",
	},
	{
		name:    "a retried reset",
		scope:   "acme/device:healing",
		close:   closedBench.failReset,
		verdict: "awaits-reset await-reset nobody",
		says:    "no operator is needed",
	},
	{
		name:    "a drain",
		scope:   "acme/device:healing",
		close:   closedBench.failResetAndDrain,
		verdict: "awaits-reset undrain operator",
		says:    "forgeyard undrain",
	},
	{
		name:     "a quarantine",
		scope:    "acme/device:board",
		close:    closedBench.failReset,
		verdict:  "quarantined end-quarantine admin",
		says:     "repair",
		isDenied: true,
	},
	{
		name:     "a restore",
		scope:    "acme/environment:prod",
		close:    closedBench.restore,
		verdict:  "history-cut check-provider operator",
		says:     "does not reopen by itself",
		isDenied: true,
		isClean:  true,
	},
}

func TestVerdict_IsTheSameForAJobAndAnOperator(t *testing.T) {
	t.Parallel()
	rules := []any{
		map[string]any{"match": "acme/environment:guarded", "reopen": "operators"},
		map[string]any{"match": "acme/environment:timed", "reopen_after": "30m"},
	}
	for _, c := range closedCases {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			b := closedBench{bench: startReconcilingBench(t, rules...), scope: c.scope}
			b.node = b.StartSidecar(cluster.SidecarConfig{Node: "node-a", Session: longSession()})
			c.close(b)
			job := b.readAllViews(c, "")
			operator := b.readAllViews(c, " -c "+b.Authority.OperatorConfig)

			require.Equal(t, c.isDenied, job.GetReopenDenied())
			if c.isDenied {
				require.Empty(t, job.GetClosure().GetVerdict().GetCommand())
				require.NotEmpty(t, operator.GetClosure().GetVerdict().GetCommand())
				job.ReopenDenied = false
				job.Closure.Verdict = nil
				operator.Closure.Verdict = nil
			}
			if !operator.GetClosure().GetLast().GetUnsettled() { // a job sees no history
				operator.Closure.Last = nil
			}
			require.JSONEq(t, maskTimeLeft(protojson.Format(operator)), maskTimeLeft(protojson.Format(job)))
			if c.isClean {
				return
			}
			require.Contains(t, b.runScriptAsJob(b.node, 0, "forgeyard reopen 'acme/*' --seen x"), "open: 0, refused: 0")
			if !operator.GetClosure().GetResetFailed() { // an administrator may retry such resets by a pattern
				require.Contains(t, b.MustRun("reopen", "acme/*", "--seen", "x"), "open: 0, refused: 0")
			}
		})
	}
}

func TestVerdict_ShowsANodeNoQueueAndNoHistory(t *testing.T) {
	t.Parallel()
	b := closedBench{bench: startReconcilingBench(t), scope: "acme/environment:prod"}
	b.node = b.StartSidecar(cluster.SidecarConfig{Node: "node-a", Session: longSession()})
	b.runScriptAsJob(b.node, 0, runAsAda+b.scope+" true")
	b.recoverAuthority()
	b.runScriptAsJob(b.node, 0, "! forgeyard run --scope "+b.scope+" true")
	var operator *pb.Closure
	isCounted := poll.Until(waitTimeout, 500*time.Millisecond, func() bool {
		operator = b.readBlocked(" -c " + b.Authority.OperatorConfig).GetClosure()
		return operator.GetTurnedAway() > 0
	})
	require.True(t, isCounted)
	require.Equal(t, adasLink, operator.GetLast().GetOrigin().GetLink())

	job := b.readBlocked("").GetClosure()
	require.Equal(t, "history-cut", job.GetCause())
	require.Zero(t, job.GetTurnedAway())
	require.Nil(t, job.GetLast())
	foreign := b.StartSidecar(cluster.SidecarConfig{Node: "node-c", Session: longSession(), Tenants: []string{"globex"}})
	require.NotContains(t, b.runScriptAsJob(foreign, 0, "! forgeyard evidence -o json "+b.scope), "history-cut")
}

// closedBench has one scope, and the node on which a job's user asks about it.
type closedBench struct {
	*bench
	node  *cluster.Sidecar
	scope string
}

// readAllViews requires that each command prints the expected verdict, and returns the row of `blocked`.
func (b closedBench) readAllViews(c closedCase, way string) *pb.ClosedState {
	row := b.readBlocked(way)
	closure := row.GetClosure()
	v := closure.GetVerdict()
	require.Equal(b.t, c.verdict, closure.GetCause()+" "+v.GetStep()+" "+v.GetActor(), way)
	require.Equal(b.t, c.isClean, closure.GetClean(), way)
	commands := []string{"explain ", "evidence "}
	if !closure.GetResetting() { // the table leaves such a scope out
		commands = append(commands, "blocked --scope ")
	}
	for _, command := range commands {
		printed := normalizeAdvice(b.runScriptAsJob(b.node, 0, "forgeyard "+command+b.scope+way))
		require.Contains(b.t, printed, c.says, command+way)
		for _, text := range slices.Concat(v.GetStatus(), []string{v.GetTask(), v.GetCommand()}, v.GetNotes()) {
			require.Contains(b.t, printed, normalizeAdvice(text), command+way)
		}
	}
	return row
}

func (b closedBench) readBlocked(way string) *pb.ClosedState {
	list := &pb.ListBlockedResponse{}
	printed := b.runScriptAsJob(b.node, 0, "forgeyard blocked -o json --scope "+b.scope+way)
	require.NoError(b.t, protojson.Unmarshal([]byte(printed), list))
	require.Len(b.t, list.GetScopes(), 1)
	return list.GetScopes()[0]
}

func normalizeAdvice(text string) string {
	return strings.ToLower(maskTimeLeft(shortenEpochFlags(text)))
}

// maskTimeLeft hides the durations, which shrink between two commands.
func maskTimeLeft(text string) string {
	return regexp.MustCompile(`\b\d[\d.m]*s\b`).ReplaceAllString(text, "TIME")
}

func (b closedBench) crash() { b.runScriptAsJob(b.node, 137, runAsAda+b.scope+" sh -c 'kill -9 $$'") }

func (b closedBench) crashAndStopTime() {
	b.crash()
	advised := regexp.MustCompile(`forgeyard reconcile .*`).FindString(b.MustRun("explain", b.scope))
	b.runScriptAsJob(b.node, 0, advised+" -c "+b.Authority.OperatorConfig)
}

func (b closedBench) loseNode() {
	b.holdAndKillNode(b.scope)
	b.waitUntilExplained(b.scope, " --without node-b --seen")
}

// failReset stops the node of the hook afterwards, so that no retry changes the scope between two commands.
func (b closedBench) failReset() {
	hooks := []cluster.Cleaning{
		{Match: "acme/device:board", Command: []string{"/bin/false"}, Timeout: waitTimeout},
		{Match: "acme/device:healing", Command: []string{"/bin/false"}, Timeout: waitTimeout, Every: time.Hour},
	}
	lab := b.StartSidecar(cluster.SidecarConfig{Node: "lab", Session: longSession(), Cleaning: hooks})
	b.runScriptAsJob(lab, 0, runAsAda+b.scope+" true || true")
	b.waitUntilExplained(b.scope, "forgeyard reopen")
	require.NoError(b.t, lab.Stop())
}

func (b closedBench) failResetAndDrain() {
	b.failReset()
	b.MustRun("drain", b.scope, "--cause", "maintenance", "--reason", "a new cable")
}

func (b closedBench) restore() {
	b.holdAndKillNode(b.scope)
	b.recoverAuthority()
	b.waitUntilExplained(b.scope, " --without node-b --seen")
	require.Contains(b.t, b.runScriptAsJob(b.node, 0, "forgeyard evidence "+b.scope), "not reported since the data loss: node-b")
}

func (b closedBench) recoverAuthority() {
	require.NoError(b.t, b.Authority.Stop())
	require.NoError(b.t, b.Authority.Recover("a restore"))
	require.NoError(b.t, b.Authority.Resurrect(b.t.Context()))
}
