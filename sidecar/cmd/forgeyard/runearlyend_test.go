package main

import (
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/forgeyard/concurrency/sidecar/internal/cli"
	"github.com/forgeyard/concurrency/sidecar/internal/sidecartest"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

func TestACommandTidiesUpWhenItsLeaseIsEndedEarly(t *testing.T) {
	bothWays(t, func(t *testing.T, w way) {
		s := sidecartest.Start(t, slow())
		p := w.start(t, s.Socket, []string{"--kill-grace", "2m"}, waiter("trap 'echo heard TERM' TERM; trap 'exit 0' USR1")...)
		pid := p.hearPID()
		s.Authority.ForceRelease(parse(t, prod), "sre01", "it hangs")
		require.Equal(t, "heard TERM", p.hear(p.lines))
		held, err := s.Keeper.Holds(t.Context())
		require.NoError(t, err)
		require.Equal(t, ownership.Lost, s.Gate.Term(held[0].Term.Key).State, "the gate is closed at once")
		require.Empty(t, s.Authority.Releases(), "the command has not ended")
		require.NoError(t, unix.Kill(pid, unix.SIGUSR1))
		code, line := p.end()
		require.Equal(t, cli.ExitLost, code, line)
		require.Zero(t, released(t, s).Unknown)
	})
}

func TestACommandThatIgnoresTermIsKilledWhenItsLeaseIsEndedEarly(t *testing.T) {
	bothWays(t, func(t *testing.T, w way) {
		s := sidecartest.Start(t, slow())
		p := w.start(t, s.Socket, []string{"--kill-grace", "100ms"}, stubborn()...)
		pids := p.pids()
		s.Authority.ForceRelease(parse(t, prod), "sre01", "it hangs")
		code, line := p.end()
		require.Equal(t, cli.ExitLost, code, line)
		for _, pid := range pids {
			require.ErrorIs(t, unix.Kill(pid, 0), unix.ESRCH)
		}
		require.Equal(t, 1, released(t, s).Unknown)
	})
}
