package main

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/forgeyard/concurrency/sidecar/internal/cli"
	"github.com/forgeyard/concurrency/sidecar/internal/sidecartest"
)

// killWithSupervisor kills a wrapper and the parent of its command, so that neither acts upon the end of the other.
func killWithSupervisor(t *testing.T, p *program, command int) {
	t.Helper()
	inner := parentOf(t, command)
	pauseWithSupervisor(t, p, command)
	require.NoError(t, unix.Kill(inner, unix.SIGKILL))
	require.NoError(t, p.cmd.Process.Kill())
}

func TestI5_Survivors_OfAKilledRunEndBeforeItsReceipt(t *testing.T) {
	bothWays(t, func(t *testing.T, w way) {
		s := sidecartest.Start(t, slow())
		p := w.start(t, s.Socket, nil, stubborn()...)
		pids := p.pids()
		killWithSupervisor(t, p, pids["command"])
		require.Equal(t, 1, released(t, s).Unknown)
		for name, pid := range pids {
			require.True(t, ended(pid), "%s: released while it still worked", name)
		}
	})
}

func TestI5_Survivors_OfAPausedEffectAreKilledAfterARestart(t *testing.T) {
	t.Parallel()
	s := sidecartest.Start(t, sidecartest.Options{Budget: sidecartest.Brief(moment, 2*time.Second)})
	p := startEffect(t, s, hold(t, s), nil, stubborn()...)
	pids := p.pids()
	pauseWithSupervisor(t, p, pids["command"])
	s.Stop()
	s.Run()
	s.Authority.ForceRelease(parse(t, prod), "sre01", "it hangs")
	released(t, s)
	for name, pid := range pids {
		require.True(t, ended(pid), "%s: released while it still worked", name)
	}
	require.NoError(t, p.cmd.Process.Signal(unix.SIGCONT))
	p.end()
}

func TestI5_Survivors_AReleaseByAnotherProcessWaitsForTheCommand(t *testing.T) {
	bothWays(t, func(t *testing.T, w way) {
		s := sidecartest.Start(t, slow())
		p := w.start(t, s.Socket, nil, stubborn()...)
		pids := p.pids()
		go func() { _ = s.Keeper.ReleaseAll(t.Context()) }() // as with release_on_stop; the receipt shows the result
		released(t, s)
		for name, pid := range pids {
			require.True(t, ended(pid), "%s: released while it still worked", name)
		}
		code, line := p.end()
		require.Equal(t, cli.ExitLost, code, line)
	})
}

// It is not parallel, because the test process is the relay: a failure would kill the programs of other tests.
func TestEffect_KillsNoChildOfARelay(t *testing.T) {
	s := sidecartest.Start(t, slow())
	relay := startResponseRecorder(t, s.Socket)
	p := startEffect(t, s, hold(t, s), []string{"--socket", relay.socket}, "sh", "-c", "echo command $$; exec sleep 1000")
	command := p.hearPID()
	bystander := startProgram(t, []string{"sh", "-c", "echo bystander $$; exec sleep 1000"}).hearPID()

	s.Authority.ForceRelease(parse(t, prod), "sre01", "it hangs")
	code, line := p.end()
	released(t, s)

	require.Equal(t, cli.ExitLost, code, line)
	require.True(t, ended(command))
	require.False(t, ended(bystander), "another child of the relay was killed")
}
