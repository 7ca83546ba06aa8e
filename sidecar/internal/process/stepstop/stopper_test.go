//go:build linux

package stepstop

import (
	"bufio"
	"os"
	"os/exec"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/testkit/exectest"
	"github.com/forgeyard/concurrency/sidecar/internal/process/observe"
	"github.com/forgeyard/concurrency/sidecar/node"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// The kernel merges two signals that are pending at once, so a count of traps could miss the second.
func TestSearch_ChoosesAProcessOnceForTwoHoldsOfAJob(t *testing.T) {
	t.Parallel()
	exectest.SkipIfShort(t)
	step := startStepThatIgnoresTerm(t)
	steps := node.JobSteps{RootPID: step.PID, RootStart: step.StartTime}
	search := node.StepSearch{Job: "ci-7", UID: uint32(os.Geteuid()), Steps: steps, Begins: true}
	stopper := NewStopper(clock.System())

	ofFirstHold := stopper.Search(ownership.Key{1}, search)
	ofSecondHold := stopper.Search(ownership.Key{2}, search)

	require.Len(t, ofFirstHold, 1)
	require.Equal(t, ofFirstHold, ofSecondHold)
}

func startStepThatIgnoresTerm(t *testing.T) observe.Process {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), "sh", "-c", "trap '' TERM; echo; read line")
	_, err := cmd.StdinPipe()
	require.NoError(t, err)
	out, err := cmd.StdoutPipe()
	require.NoError(t, err)
	require.NoError(t, cmd.Start())
	t.Cleanup(func() { _ = cmd.Wait() }) // the end of the test kills it
	_, err = bufio.NewReader(out).ReadString('\n')
	require.NoError(t, err)
	step, err := observe.Identify(cmd.Process.Pid)
	require.NoError(t, err)
	return step
}
