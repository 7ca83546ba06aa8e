package main

import (
	"net"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/sidecar/internal/cli"
	"github.com/forgeyard/concurrency/sidecar/internal/sidecartest"
)

// atOnce is far less than anything that a run could wait for, on a busy machine
// too.
const atOnce = 5 * time.Second

func TestFC25_InterruptWhileWaitingEndsAtOnceAndStartsNothing(t *testing.T) {
	t.Parallel()
	for _, signal := range []syscall.Signal{syscall.SIGINT, syscall.SIGTERM} {
		t.Run(signal.String(), func(t *testing.T) {
			t.Parallel()
			s := sidecartest.Start(t, slow())
			s.Authority.Occupy(parse(t, prod))
			mark := filepath.Join(t.TempDir(), "ran")
			p := startRun(t, s.Socket, []string{"--wait", "10m"}, "touch", mark)
			require.Regexp(t, "^forgeyard: waiting up to 10m: acme/environment:prod is held by deployment:web-42 on node node-b with epoch 1.1 since 2025-01-02 15:04:05 UTC; its node is alive; held for [0-9hms]+; next in the queue$", p.hear(p.errs))
			elapsed := sidecartest.StartStopwatch(t)
			require.NoError(t, p.cmd.Process.Signal(signal))
			code, line := p.end()
			require.Less(t, elapsed(), atOnce)
			require.Equal(t, cli.ExitInterrupted, code)
			require.Equal(t, "forgeyard: interrupted while waiting for the scope; the command was not started", line)
			require.Equal(t, "interrupted", p.status().Reason)
			s.Authority.Vacate(parse(t, prod))
			next := startRun(t, s.Socket, []string{"--wait", "10s"}, "true")
			code, _ = next.end()
			require.Zero(t, code, "the scope is free for the next")
			require.NoFileExists(t, mark)
		})
	}
}

func TestFC25_InterruptWhileTheSidecarStandsStill(t *testing.T) {
	t.Parallel()
	socket := filepath.Join(t.TempDir(), "s")
	l, err := net.Listen("unix", socket) // it accepts, and that is all
	require.NoError(t, err)
	t.Cleanup(func() { l.Close() })
	p := startRun(t, socket, []string{"--wait", "10m"}, "true")
	conn, err := l.Accept()
	require.NoError(t, err)
	defer conn.Close()
	elapsed := sidecartest.StartStopwatch(t)
	require.NoError(t, p.cmd.Process.Signal(syscall.SIGINT))
	code, line := p.end()
	require.Less(t, elapsed(), atOnce)
	require.Equal(t, cli.ExitInterrupted, code, line)
}

func TestFC25_CtrlCOnATerminalEndsTheWaitAndLeavesACleanLine(t *testing.T) {
	t.Parallel()
	s := sidecartest.Start(t, slow())
	s.Authority.Occupy(parse(t, prod))
	self, err := os.Executable()
	require.NoError(t, err)
	mark := filepath.Join(t.TempDir(), "ran")
	// The shell stays: what is written just before a session ends can be lost.
	o := startOnTerminal(t, "sh", "-c", `trap : INT; "$@"; echo code $?; read name`, "sh", "env", "TERM=xterm", "CI=", self, "run", "--socket", s.Socket, "--scope", prod, "--wait", "2h", "--", "touch", mark)
	o.see("waiting up to 2h: acme/environment:prod is held by deployment:web-42 on node node-b with epoch 1.1 since 2025-01-02 15:04:05 UTC; its node is alive")
	o.see("the command has not been started; press Ctrl-C to give up, or see `forgeyard explain ")
	o.see("forgeyard: next in the queue")
	o.types("\x03")
	require.Regexp(t, `^forgeyard: waited \d+s of 2h, held for \d+h.*\r\x1b\[K\x1b\[A\r\x1b\[Kforgeyard: interrupted while waiting`, o.see("interrupted"))
	o.see("code 130")
	require.NoFileExists(t, mark)
}
