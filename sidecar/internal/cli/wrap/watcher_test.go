//go:build linux

package wrap

import (
	"os"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/clock/clocktest"
	"github.com/forgeyard/concurrency/sidecar/client"
	"github.com/forgeyard/concurrency/sidecar/internal/process/supervise"
)

// A run wakes after the sidecar has killed its command. It sees the exit first, then the deadline, and the
// sidecar has not told it of the loss yet. The test is not parallel, because a group reaps every child.
func TestVerdict_IsALossIfTheCommandWasKilledAfterTheDeadline(t *testing.T) {
	group, err := supervise.Start(supervise.Spec{Args: []string{"sh", "-c", "kill -9 $$"}, Files: []*os.File{os.Stdin, os.Stdout, os.Stderr}})
	require.NoError(t, err)
	<-group.Done()
	clock := clocktest.New(time.Unix(100, 0))
	w := &Watcher{Group: group, Clock: clock, Hold: Holding{Ctx: t.Context()}, say: t.Logf}
	w.Timeline.Hold.Deadline = clock.Boot().Add(time.Second)
	clock.Advance(time.Minute)

	w.noteKillBySidecar()
	w.noteExit()
	require.True(t, w.applyDueActions())
	require.ErrorAs(t, w.Verdict(), new(*client.LostError))
}

// The watcher finds the exit and the signal at once. A select takes either one first, so the test repeats that.
func TestWatch_TakesASignalThatComesWithTheExitForACancel(t *testing.T) {
	for range 20 {
		group, err := supervise.Start(supervise.Spec{Args: []string{"true"}, Files: []*os.File{os.Stdin, os.Stdout, os.Stderr}})
		require.NoError(t, err)
		<-group.Done()
		signals := make(chan os.Signal, 1)
		signals <- syscall.SIGTERM
		w := &Watcher{Group: group, Clock: clocktest.New(time.Unix(100, 0)), Say: t.Logf, Signals: signals}

		w.Watch()
		require.True(t, w.WasCancelled())
	}
}

// A leftover can end between its inspection and its KILL. The watcher has then sent no signal.
func TestWhyUnfinished_FollowsTheInspectionAlone(t *testing.T) {
	group, err := supervise.Start(supervise.Spec{Args: []string{"true"}, Files: []*os.File{os.Stdin, os.Stdout, os.Stderr}})
	require.NoError(t, err)
	<-group.Done()

	w := &Watcher{Group: group, unfinishedWork: "a service is down"}
	require.Contains(t, w.WhyUnfinished(), "processes that it had left behind")
}
