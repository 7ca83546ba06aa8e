package main

import (
	"fmt"
	"os/exec"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/testkit/exectest"
	"github.com/forgeyard/concurrency/sidecar/internal/cli"
	"github.com/forgeyard/concurrency/sidecar/internal/sidecartest"
)

// waiter is a shell that does with signals what traps say, and says its pid.
func waiter(traps string) []string {
	return []string{"sh", "-c", traps + `; echo command $$; while :; do sleep 1000 & wait; done`}
}

func (p *program) hearPID() int {
	p.t.Helper()
	var name string
	var pid int
	line := p.hear(p.lines)
	_, err := fmt.Sscan(line, &name, &pid)
	require.NoError(p.t, err, line)
	return pid
}

func TestSignalsGoToTheCommandAndItsCodeComesBack(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		traps  string
		signal unix.Signal
		code   int
	}{
		"TERM ends it":         {":", unix.SIGTERM, 143},
		"INT ends it":          {":", unix.SIGINT, 130},
		"it tidies up at TERM": {"trap 'exit 7' TERM", unix.SIGTERM, 7},
		"a signal of its own":  {"trap 'kill $! 2>/dev/null; exit 8' USR1", unix.SIGUSR1, 8},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := sidecartest.Start(t, neverBlocked())
			p := startRun(t, s.Socket, nil, waiter(c.traps)...)
			p.hearPID()
			require.NoError(t, p.cmd.Process.Signal(c.signal))
			code, _ := p.end()
			require.Equal(t, c.code, code)
			require.Regexp(t, `^(forgeyard: (the command left processes behind|waiting for the processes).*\n)?$`, p.stderr())
			require.Equal(t, "ended", p.status().Reason)
			require.Equal(t, lease.Released, released(t, s).Why)
		})
	}
}

func TestFC25_CommandThatIgnoresTermIsEndedByTheLossOfItsHold(t *testing.T) {
	t.Parallel()
	s := sidecartest.Start(t, slow())
	p := startRun(t, s.Socket, nil, stubborn()...)
	pids := p.pids()
	require.NoError(t, p.cmd.Process.Signal(unix.SIGTERM))
	require.Equal(t, "heard TERM", p.hear(p.lines))
	require.Equal(t, "running", p.status().Reason, "a person's TERM is a request")
	s.Authority.ForceRelease(parse(t, prod), "sre01", "it hangs")
	code, line := p.end()
	require.Equal(t, cli.ExitLost, code, line)
	require.Equal(t, 137, *p.status().CommandExitCode)
	for _, pid := range pids {
		require.ErrorIs(t, unix.Kill(pid, 0), unix.ESRCH, "%d outlived the hold", pid)
	}
}

func TestIgnoredHangupStaysIgnored(t *testing.T) {
	t.Parallel()
	exectest.SkipIfShort(t)
	s := sidecartest.Start(t, slow())
	ignored := func(signals string) string {
		_, mask, _ := strings.Cut(signals, "SigIgn:")
		return strings.TrimSpace(mask)
	}
	const poll = "grep SigIgn /proc/self/status"
	p := startRun(t, s.Socket, nil, "sh", "-c", poll)
	plain, err := exec.Command("sh", "-c", poll).Output()
	require.NoError(t, err)
	require.Equal(t, ignored(string(plain)), ignored(p.hear(p.lines)), "the command ignores what it would without us")
	p.end()

	p = startRunBy(t, []string{"nohup"}, s.Socket, nil, "sh", "-c", poll)
	nohup, err := exec.Command("nohup", "sh", "-c", poll).Output()
	require.NoError(t, err)
	require.NotEqual(t, ignored(string(plain)), ignored(string(nohup)))
	require.Equal(t, ignored(string(nohup)), ignored(p.hear(p.lines)))
	p.end()
}
