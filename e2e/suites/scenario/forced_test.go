package scenario_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
)

// TestFC90_AForcedReleaseWaitsForTheCommandOfAFrozenRun: the next command starts when nothing is left
// of the former one.
func TestFC90_AForcedReleaseWaitsForTheCommandOfAFrozenRun(t *testing.T) {
	t.Parallel()
	q := startQueue(t, "sqlite")
	const prod = "acme/environment:prod"
	frozen := q.b.startFreezableRun(q.nodes[0], prod, "cat")
	next := q.b.Command("run", "--socket", q.nodes[1].Socket, "--scope", prod, "--wait", "5m",
		"--status-file", filepath.Join(t.TempDir(), "status"), "--", "sh", "-c", "kill -0 $FORMER && echo beside it; echo ended")
	next.Env = append(os.Environ(), fmt.Sprint("FORMER=", frozen.command))
	said := make(chan string, 1)
	go func() {
		out, _ := next.Output() // what it says tells
		said <- string(out)
	}()
	status, err := q.nodes[0].Local().Status(t.Context())
	require.NoError(t, err)
	require.NoError(t, frozen.run.Process.Signal(syscall.SIGSTOP))
	q.b.MustRun("concurrency", "force-release", prod, "--epoch", fmt.Sprint(status.GetHolds()[0].GetEpoch()), "--reason", "frozen")
	for beats, before := 0, status.GetConfirmedAgo().AsDuration(); beats < 4; { // each could say that the loss is applied
		status, err := q.nodes[0].Local().Status(t.Context())
		require.NoError(t, err)
		now := status.GetConfirmedAgo().AsDuration()
		if now < before {
			beats++
		}
		before = now
	}
	require.Empty(t, said, "started beside the former command")
	require.NoError(t, frozen.run.Process.Signal(syscall.SIGCONT))
	require.Equal(t, "ended", strings.TrimSpace(<-said))
}
