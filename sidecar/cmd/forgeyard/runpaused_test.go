package main

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/forgeyard/concurrency/shared/testkit/exectest"
	"github.com/forgeyard/concurrency/sidecar/internal/cli"
	"github.com/forgeyard/concurrency/sidecar/internal/sidecartest"
)

// pauseWithSupervisor stops a wrapper and the parent of its command, as `killall -STOP forgeyard` does.
func pauseWithSupervisor(t *testing.T, p *program, command int) {
	t.Helper()
	for _, pid := range []int{p.cmd.Process.Pid, parentOf(t, command)} {
		require.NoError(t, unix.Kill(pid, unix.SIGSTOP))
		await(t, func() bool { return stat(t, pid)[0] == "T" })
	}
}

func requireKilledAndLost(t *testing.T, p *program, pids map[string]int) {
	t.Helper()
	await(t, func() bool { return ended(pids["command"]) && ended(pids["daemon"]) })
	require.NoError(t, p.cmd.Process.Signal(unix.SIGCONT))
	code, line := p.end()
	require.Equal(t, cli.ExitLost, code, line)
}

func TestI5_TheSidecarKillsTheCommandOfAPausedRun(t *testing.T) {
	bothWays(t, func(t *testing.T, w way) {
		s := sidecartest.Start(t, sidecartest.Options{Budget: sidecartest.Brief(moment, 2*time.Second)})
		w.by = slices.Concat(w.by, []string{"sh", "-c", `sleep 1000 >/dev/null 2>&1 & echo $!; exec "$0" "$@"`})
		p := w.start(t, s.Socket, nil, stubborn()...)
		var earlier int
		_, err := fmt.Sscan(p.hear(p.lines), &earlier)
		require.NoError(t, err)
		exectest.KillAtEnd(t, earlier)
		pids := p.pids()
		pauseWithSupervisor(t, p, pids["command"])
		if w.cgroup {
			s.Stop()
			s.Run()
		}
		s.Authority.ForceRelease(parse(t, prod), "sre01", "it hangs")
		requireKilledAndLost(t, p, pids)
		require.False(t, ended(earlier), "the run has not started it")
		require.Equal(t, 1, released(t, s).Unknown)
	})
}

func TestI5_TheSidecarKillsTheCommandOfAPausedEffect(t *testing.T) {
	t.Parallel()
	s := sidecartest.Start(t, slow())
	p := startEffect(t, s, hold(t, s), nil, stubborn()...)
	pids := p.pids()
	pauseWithSupervisor(t, p, pids["command"])
	s.Authority.ForceRelease(parse(t, prod), "sre01", "it hangs")
	requireKilledAndLost(t, p, pids)
}
