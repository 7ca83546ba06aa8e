package main

import (
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/sidecar/internal/cli"
	"github.com/forgeyard/concurrency/sidecar/internal/sidecartest"
)

// restartedBeside restarts a sidecar beside a run that is paused for longer than uncertain_after.
func restartedBeside(t *testing.T, s *sidecartest.Sidecar, p *program) {
	t.Helper()
	require.NoError(t, p.cmd.Process.Signal(unix.SIGSTOP))
	s.Stop()
	s.Run()
	s.PassTime(2 * slow().Budget.UncertainAfter)
	require.Empty(t, s.Authority.Releases(), "released while its command works")
}

// TestFC104_ARunThatStandsStillOverARestartKeepsItsScope, because its command works on.
func TestFC104_ARunThatStandsStillOverARestartKeepsItsScope(t *testing.T) {
	t.Parallel()
	s := sidecartest.Start(t, slow())
	p := startRun(t, s.Socket, nil, waiter("trap 'exit 7' TERM")...)
	p.hearPID()
	restartedBeside(t, s, p)
	require.NoError(t, p.cmd.Process.Signal(unix.SIGCONT))
	require.NoError(t, p.cmd.Process.Signal(unix.SIGTERM))
	code, line := p.end()
	require.Equal(t, 7, code, line)
	require.Equal(t, lease.Released, released(t, s).Why)
}

// TestFC104_ARunThatIsKilledAfterARestartGivesNothingAwayBeforeItsCommandIsGone.
func TestFC104_ARunThatIsKilledAfterARestartGivesNothingAwayBeforeItsCommandIsGone(t *testing.T) {
	bothWays(t, func(t *testing.T, w way) {
		s := sidecartest.Start(t, slow())
		p := w.start(t, s.Socket, nil, stubborn()...)
		pids := p.pids()
		restartedBeside(t, s, p)
		require.NoError(t, p.cmd.Process.Kill())
		require.Error(t, p.cmd.Wait())
		r := released(t, s)
		for name, pid := range pids {
			require.True(t, ended(pid), "%s: released while it still worked", name)
		}
		require.Equal(t, lease.CallerGone, r.Why)
		require.Equal(t, 1, r.Unknown, "nobody knows how far the command came")
	})
}

// TestFC15_ARunThatStandsStillWhenItIsGrantedGetsNothing, and says so when it goes on.
func TestFC15_ARunThatStandsStillWhenItIsGrantedGetsNothing(t *testing.T) {
	t.Parallel()
	s := sidecartest.Start(t, slow())
	s.Authority.Occupy(parse(t, prod))
	mark := filepath.Join(t.TempDir(), "ran")
	p := startRun(t, s.Socket, []string{"--wait", "10s"}, "touch", mark)
	require.Contains(t, p.hear(p.errs), "waiting up to 10s")
	require.NoError(t, p.cmd.Process.Signal(unix.SIGSTOP))
	require.Eventually(t, func() bool { return stat(t, p.cmd.Process.Pid)[0] == "T" }, patience, time.Millisecond)
	s.Authority.Vacate(parse(t, prod))
	require.Equal(t, lease.Released, released(t, s).Why)
	require.NoError(t, p.cmd.Process.Signal(unix.SIGCONT))
	code, line := p.end()
	require.Equal(t, cli.ExitWaitTimeout, code, line)
	require.Contains(t, line, "its turn came, but the waiting process was paused and did not claim the scope in time")
	require.NoFileExists(t, mark)
}
