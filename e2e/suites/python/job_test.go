package python_test

import (
	"net/http"
	"net/http/httptest"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/e2e/internal/poll"
	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
)

// stepScope is the scope that a step acquires for itself.
const stepScope = "acme/workflow-group:tests"

// acquiredJob holds the board by `forgeyard acquire`, as the Action does.
type acquiredJob struct {
	*stack
	node      *cluster.Sidecar
	id, epoch string
}

func startAcquiredJob(t *testing.T) *acquiredJob {
	t.Helper()
	j := &acquiredJob{stack: startStack(t, "free")}
	plans := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	t.Cleanup(plans.Close)
	j.node = j.startSidecar(cluster.SidecarConfig{Node: "node-a", Providers: []cluster.Provider{{Name: "plans", URL: plans.URL}}})

	acquire := j.startProgram(j.node.Socket, j.Forgeyard(), "acquire", "--scope", board, "--wait", "1m", "--for", "1h")
	variables := acquire.wait()
	require.NoError(t, acquire.Err(), variables)
	readVariable := func(name string) string {
		match := regexp.MustCompile(name + `=(.*)`).FindStringSubmatch(variables)
		require.NotNil(t, match, variables)
		return strings.Trim(match[1], "'")
	}
	j.id = readVariable("FORGEYARD_JOB_ID")
	j.epoch = readVariable("FORGEYARD_EPOCH")
	return j
}

// startStep runs Python with the id of a job in its environment.
func (j *acquiredJob) startStep(jobID string, args ...string) *program {
	j.t.Helper()
	return j.startProgram(j.node.Socket, "/usr/bin/env", append([]string{"FORGEYARD_JOB_ID=" + jobID, j.python}, args...)...)
}

func (j *acquiredJob) startHoldingStep(jobID string) *program {
	j.t.Helper()
	return j.startStep(jobID, "holder.py", `{"scope": "`+stepScope+`", "wait": 600}`)
}

// loseBoard returns when the sidecar knows of the loss.
func (j *acquiredJob) loseBoard() {
	j.t.Helper()
	j.forceRelease(j.epoch, "it hangs")
	local := j.node.Local()
	defer local.Close()
	holdsBoard := func(h *pb.HoldEvent) bool { return h.GetScope() == board && h.GetState() != "lost" }
	require.True(j.t, poll.Until(waitTimeout, pollInterval, func() bool {
		status, err := local.Status(j.t.Context())
		require.NoError(j.t, err)
		return !slices.ContainsFunc(status.GetHolds(), holdsBoard)
	}), "the sidecar still has the board")
}

func TestI3_Step_WritesOnlyWhileItsJobHasItsLeases(t *testing.T) {
	t.Parallel()
	j := startAcquiredJob(t)
	step := j.startHoldingStep(j.id)
	require.Equal(t, "ok", step.runCommand("write"))

	j.loseBoard()
	require.Equal(t, "status 412", step.runCommand("write"))
	require.Equal(t, "released", step.finish())
}

func TestI3_Step_IsFencedAfterItHasWaitedThroughARestart(t *testing.T) {
	t.Parallel()
	j := startAcquiredJob(t)
	other := j.startHolder(j.startSidecar(cluster.SidecarConfig{Node: "node-b"}).Socket, arguments{"scope": stepScope})
	other.waitForLine("held")
	step := j.startHoldingStep(j.id)
	j.awaitQueued(j.node, 1)
	require.NoError(t, j.node.Stop())
	require.NoError(t, j.node.Restart(t.Context()))
	require.Equal(t, "released", other.finish())
	require.Equal(t, "ok", step.runCommand("write"))

	j.loseBoard()
	require.Equal(t, "status 412", step.runCommand("write"))
}

func TestI3_Step_IsFencedThroughEachEntryPoint(t *testing.T) {
	t.Parallel()
	j := startAcquiredJob(t)
	j.loseBoard()
	pytest := j.startStep(j.id, "-m", "pytest", "-W", "error", "test_job.py")
	require.Contains(t, pytest.wait(), "= 5 passed in ")
}

func TestStep_IgnoresTheLossOfAnotherJob(t *testing.T) {
	t.Parallel()
	j := startAcquiredJob(t)
	j.loseBoard()
	for name, jobID := range map[string]string{"another id": "ci-8", "no id": "", "an id that is no UTF-8": "ci-\xff"} {
		t.Run(name, func(t *testing.T) {
			step := j.startHoldingStep(jobID)
			require.Equal(t, "ok", step.runCommand("write"))
			require.Equal(t, "released", step.finish())
		})
	}
}

func TestHold_NamesTheRunThatConfinesIt(t *testing.T) {
	t.Parallel()
	pytest := startStack(t, "free").startPython("", "-m", "pytest", "-W", "error", "test_confined.py")
	require.Contains(t, pytest.wait(), "= 4 passed in ")
}
