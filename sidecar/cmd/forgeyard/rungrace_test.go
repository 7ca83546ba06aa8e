package main

import (
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/forgeyard/concurrency/sidecar/internal/cli"
	"github.com/forgeyard/concurrency/sidecar/internal/sidecartest"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// withGrace is a session that leaves a stalled machine the time to pause its command in an outage.
func withGrace(grace time.Duration) sidecartest.Options {
	return sidecartest.Options{Budget: sidecartest.LostAfter(sidecartest.Stall, moment), Grace: grace}
}

// withGraceOrTerm is a session with a grace. A command that is not paused gets TERM when an outage begins.
func withGraceOrTerm() sidecartest.Options {
	return sidecartest.Options{Budget: sidecartest.LostAfter(4*moment, sidecartest.Stall), Grace: time.Hour}
}

// witness is a command that notes in a file when it handles TERM, and ends with 0 at USR1.
func witness(t *testing.T) (args []string, requireNoTerm func()) {
	file := filepath.Join(t.TempDir(), "term")
	return waiter("trap 'echo >" + file + "; exit 7' TERM; trap 'exit 0' USR1"), func() { require.NoFileExists(t, file) }
}

// hearUntil skips the lines of the run before one with this text.
func (p *program) hearUntil(text string) {
	p.t.Helper()
	for !strings.Contains(p.hear(p.errs), text) {
	}
}

// silenceUntilPaused returns when the run has seen its command paused.
func silenceUntilPaused(s *sidecartest.Sidecar, p *program) {
	s.BeginOutage()
	p.hearUntil("the command is killed unless")
}

// awaitSuspension returns when the sidecar has kept this many holds beyond their hard deadline.
func awaitSuspension(t *testing.T, s *sidecartest.Sidecar, holds int) {
	t.Helper()
	await(t, func() bool {
		held, err := s.Keeper.Holds(t.Context())
		require.NoError(t, err)
		require.Len(t, held, holds)
		for _, h := range held {
			require.Equal(t, ownership.Uncertain, h.Term.State, h.Term.Detail)
		}
		return held[0].Term.Deadline.Add(time.Second).Before(s.Clock.Boot())
	})
}

func requireEndWithZero(t *testing.T, s *sidecartest.Sidecar, p *program, pid int) {
	t.Helper()
	s.Authority.SetSilent(false)
	p.hearUntil("the command continues")
	require.NoError(t, unix.Kill(pid, unix.SIGUSR1))
	code, line := p.end()
	require.Zero(t, code, line)
}

func TestAPausedCommandIsKilledWithoutTermWhenItsGraceIsOver(t *testing.T) {
	bothWays(t, func(t *testing.T, w way) {
		s := sidecartest.Start(t, withGrace(2*time.Second))
		command, requireNoTerm := witness(t)
		p := w.start(t, s.Socket, nil, command...)
		pid := p.hearPID()
		silenceUntilPaused(s, p)
		code, line := p.end()
		require.Equal(t, cli.ExitLost, code, line)
		require.ErrorIs(t, unix.Kill(pid, 0), unix.ESRCH)
		requireNoTerm()
		s.Authority.SetSilent(false)
		require.Equal(t, 1, released(t, s).Unknown, "the command has not ended by itself")
	})
}

func TestAPausedCommandOutlastsARestartOfItsSidecar(t *testing.T) {
	bothWays(t, func(t *testing.T, w way) {
		s := sidecartest.Start(t, withGrace(time.Hour))
		command, _ := witness(t)
		p := w.start(t, s.Socket, nil, command...)
		pid := p.hearPID()
		silenceUntilPaused(s, p)
		awaitSuspension(t, s, 1)
		s.Stop()
		s.Authority.SetSilent(false)
		s.Run()
		requireEndWithZero(t, s, p, pid)
	})
}

func TestNestedRunsArePausedAndContinueTogether(t *testing.T) {
	bothWays(t, func(t *testing.T, w way) {
		s := sidecartest.Start(t, withGrace(time.Hour))
		self, err := os.Executable()
		require.NoError(t, err)
		command, requireNoTerm := witness(t)
		inner := func(scope string) []string { return []string{self, "run", "--scope", scope, "--"} }
		p := w.start(t, s.Socket, nil, slices.Concat(inner(prod), inner("acme/environment:inner"), command)...)
		pid := p.hearPID()
		silenceUntilPaused(s, p)
		awaitSuspension(t, s, 3)
		requireEndWithZero(t, s, p, pid)
		requireNoTerm()
	})
}

func TestTheSidecarKillsThePausedCommandOfAPausedRun(t *testing.T) {
	bothWays(t, func(t *testing.T, w way) {
		s := sidecartest.Start(t, withGrace(2*time.Second))
		command, requireNoTerm := witness(t)
		p := w.start(t, s.Socket, nil, command...)
		pid := p.hearPID()
		silenceUntilPaused(s, p)
		stopProcess(t, p.cmd.Process.Pid)
		awaitGone(t, pid)
		require.NoError(t, p.cmd.Process.Signal(unix.SIGCONT))
		code, line := p.end()
		require.Equal(t, cli.ExitLost, code, line)
		requireNoTerm()
	})
}

func TestAKilledRunEndsItsPausedCommandAsUnknown(t *testing.T) {
	bothWays(t, func(t *testing.T, w way) {
		s := sidecartest.Start(t, withGrace(time.Hour))
		p := w.start(t, s.Socket, nil, stubborn()...)
		pids := p.pids()
		silenceUntilPaused(s, p)
		awaitSuspension(t, s, 1)
		require.NoError(t, p.cmd.Process.Kill())
		for _, pid := range pids {
			awaitGone(t, pid)
		}
		s.Authority.SetSilent(false)
		require.Equal(t, 1, released(t, s).Unknown)
	})
}

func TestASignalDoesNotResumeAPausedCommandAndASecondKillsIt(t *testing.T) {
	bothWays(t, func(t *testing.T, w way) {
		s := sidecartest.Start(t, withGrace(time.Hour))
		command, requireNoTerm := witness(t)
		p := w.start(t, s.Socket, nil, command...)
		pid := p.hearPID()
		silenceUntilPaused(s, p)
		require.NoError(t, p.cmd.Process.Signal(unix.SIGTERM))
		p.hearUntil("a second signal kills it")
		require.NoError(t, p.cmd.Process.Signal(unix.SIGTERM))
		code, line := p.end()
		require.Equal(t, cli.ExitLost, code, line)
		require.ErrorIs(t, unix.Kill(pid, 0), unix.ESRCH)
		requireNoTerm()
	})
}

func TestACommandThatCannotBePausedGetsNoGrace(t *testing.T) {
	t.Parallel()
	w := needCgroup(t)
	s := sidecartest.Start(t, withGraceOrTerm())
	p := w.start(t, s.Socket, nil, "sh", "-c", `sleep 1000 & echo child $!; wait`)
	child := p.hearPID()
	require.NoError(t, os.WriteFile(filepath.Join(filepath.Dir(p.cgroup), "cgroup.procs"), []byte(strconv.Itoa(child)), 0))
	s.BeginOutage()
	p.hearUntil("the command cannot be paused")
	p.hearUntil("TERM to the command")
	awaitGone(t, child)
	s.Authority.SetSilent(false)
	code, line := p.end()
	require.Equal(t, cli.ExitLost, code, line)
}
