package scenario_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/forgeyard/concurrency/e2e/cluster"
	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
)

// startRuns starts an authority with these rules beside the usual one, and two nodes for runs.
func startRuns(t *testing.T, store string, rules ...any) *queue {
	t.Helper()
	policy := noInspectionPolicy()
	policy["rules"] = append(policy["rules"].([]any), rules...)
	q := &queue{t: t, b: startWith(t, store, policy)}
	for i := range q.nodes {
		q.nodes[i] = q.b.StartSidecar(cluster.SidecarConfig{Node: fmt.Sprintf("node-%c", 'a'+i), Session: longSession()})
	}
	return q
}

func TestLatestLetsADeploymentFinishAndReplacesTheOneThatWaits(t *testing.T) {
	t.Parallel()
	q := startRuns(t, "sqlite")
	deploy := func(node int, name string) *command {
		return q.startRun(node, "", "--scope", "acme/environment:prod", "--mode", "latest", "--wait", "10m", "--holder", "deployment:"+name)
	}
	running := deploy(0, "1")
	running.waitUntilStarted()
	second := deploy(0, "2")
	second.waitUntilQueued()
	third := deploy(1, "3")
	third.waitUntilQueued()
	require.Contains(t, second.requireExit(114), "deployment:3")

	// A job that asked an hour ago asks again, as it does after a restart of its sidecar.
	local := q.nodes[0].Local()
	defer local.Close()
	_, err := local.Acquire(timeoutContext(t, waitTimeout), &pb.HoldRequest{
		Scope:  "acme/environment:prod",
		Mode:   "latest",
		Wait:   durationpb.New(time.Minute),
		Waited: durationpb.New(time.Hour),
	})
	require.ErrorContains(t, err, "by deployment:3, which asked later")

	running.requireExit(0)
	third.waitUntilStarted()
	third.requireExit(0)
}

func TestFC38_ARollbackPassesAHigherOrdinalAndIsInTheAuditLog(t *testing.T) {
	t.Parallel()
	const prod = "acme/environment:prod"
	q := startRuns(t, "postgres")
	q.startRun(0, "", "--scope", prod, "--ordinal", "42", "--wait", "1m").requireExit(0)
	q.startRun(1, "", "--scope", prod, "--ordinal", "41", "--wait", "1m", "--operation", "rollback", "--holder", "deployment:41").requireExit(0)
	require.Contains(t, q.startRun(1, "", "--scope", prod, "--ordinal", "41", "--wait", "1m").requireExit(117), "--operation rollback")
	q.b.waitForOutput([]string{"audit", prod}, `deployment:41 +ordinal-passed .*rollback to ordinal 41 after 42 had succeeded`)
}

func TestFC34_AShortJobPassesAWaitingSetWhereThePolicyAllowsIt(t *testing.T) {
	t.Parallel()
	const (
		qa   = "acme/test-account:qa"
		prod = "acme/environment:prod"
		db   = "acme/migration:db"
	)
	q := startRuns(t, "sqlite", map[string]any{"match": qa, "why": "short tests", "pass_for": "30m", "max_hold": "1h"})
	long := q.startRun(0, "", "--scope", db, "--wait", "1m")
	long.waitUntilStarted()
	set := q.startRun(1, "", "--scope", qa, "--scope", prod, "--scope", db, "--wait", "10m")
	set.waitUntilQueued()

	q.startRun(0, "", "--scope", qa, "--wait", "1m").requireExit(0)
	require.Contains(t, q.startRun(0, "", "--scope", prod).requireExit(113), "no job may pass it unless the policy sets pass_for")
	q.b.waitForOutput([]string{"explain", qa}, `a job that needs only this scope can pass it \(pass_for\)`)
	q.b.waitForOutput([]string{"preview", qa}, `pass_for +30m0s +policy.rules\[1\]`)

	long.requireExit(0)
	set.waitUntilStarted()
	set.requireExit(0)
}
