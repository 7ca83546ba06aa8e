package main

import (
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/forgeyard/concurrency/sidecar/internal/cli"
	"github.com/forgeyard/concurrency/sidecar/internal/sidecartest"
)

// withEarlyTerm is a session with TERM one second after the pause begins, and the hard deadline ten seconds later.
func withEarlyTerm() sidecartest.Options {
	return sidecartest.Options{Budget: sidecartest.Brief(time.Second, 10*time.Second), Grace: time.Hour}
}

// lockFIFO returns a FIFO whose open(2) sleeps uninterruptibly until unlock. splice(2) holds the
// mutex of a pipe while it waits for a socket.
func lockFIFO(t *testing.T) (path string, unlock func()) {
	path = filepath.Join(t.TempDir(), "fifo")
	require.NoError(t, unix.Mkfifo(path, 0o600))
	fifo, err := unix.Open(path, unix.O_RDWR|unix.O_CLOEXEC, 0)
	require.NoError(t, err)
	sockets, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	require.NoError(t, err)
	thread := make(chan int)
	var splicing sync.WaitGroup
	splicing.Go(func() {
		runtime.LockOSThread() // the thread ends with its signal mask
		var all unix.Sigset_t
		for i := range all.Val {
			all.Val[i] = ^all.Val[i]
		}
		_ = unix.PthreadSigmask(unix.SIG_BLOCK, &all, nil) // the arguments are valid
		thread <- unix.Gettid()
		_, _ = unix.Splice(sockets[0], nil, fifo, nil, 1, 0)
	})
	unlock = sync.OnceFunc(func() {
		_ = unix.Shutdown(sockets[1], unix.SHUT_RDWR)
		splicing.Wait()
	})
	t.Cleanup(func() {
		unlock()
		for _, fd := range []int{fifo, sockets[0], sockets[1]} {
			_ = unix.Close(fd)
		}
	})
	awaitSystemCall(t, <-thread, unix.SYS_SPLICE)
	return path, unlock
}

// awaitSystemCall waits until a thread sleeps in a system call.
func awaitSystemCall(t *testing.T, thread, number int) {
	t.Helper()
	await(t, func() bool {
		text, err := os.ReadFile(fmt.Sprintf("/proc/%d/syscall", thread))
		require.NoError(t, err)
		return strings.HasPrefix(string(text), fmt.Sprint(number, " "))
	})
}

// startInUninterruptibleSleep starts a witness that stays in the kernel until wake.
func (w way) startInUninterruptibleSleep(t *testing.T, s *sidecartest.Sidecar) (p *program, pid int, wake, requireNoTerm func()) {
	fifo, wake := lockFIFO(t)
	command, requireNoTerm := witness(t)
	command[2] = strings.Replace(command[2], "echo command $$;", "echo command $$; : <>"+fifo+";", 1)
	p = w.start(t, s.Socket, nil, command...)
	t.Cleanup(wake) // before the run is waited for
	pid = p.hearPID()
	awaitSystemCall(t, pid, unix.SYS_OPENAT)
	return p, pid, wake, requireNoTerm
}

func TestACommandThatLeavesTheKernelAfterTheTimeOfTermKeepsItsGrace(t *testing.T) {
	bothWays(t, func(t *testing.T, w way) {
		s := sidecartest.Start(t, withEarlyTerm())
		p, pid, wake, requireNoTerm := w.startInUninterruptibleSleep(t, s)
		s.BeginOutage()
		p.hearUntil("the command is paused until")
		require.Contains(t, p.hear(p.errs), "the command is not paused yet")
		wake()
		p.hearUntil("the command is killed unless")
		awaitSuspension(t, s, 1)
		requireEndWithZero(t, s, p, pid)
		requireNoTerm()
	})
}

// The sidecar is stopped, so that only the run can kill.
func TestACommandThatStaysInTheKernelIsKilledAtTheHardDeadline(t *testing.T) {
	bothWays(t, func(t *testing.T, w way) {
		s := sidecartest.Start(t, withEarlyTerm())
		p, pid, wake, requireNoTerm := w.startInUninterruptibleSleep(t, s)
		s.Stop()
		await(t, func() bool { return isKillPending(t, pid) })
		wake()
		code, line := p.end()
		require.Equal(t, cli.ExitLost, code, line)
		requireNoTerm()
	})
}

func isKillPending(t *testing.T, pid int) bool {
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	require.NoError(t, err)
	_, pending, _ := strings.Cut(string(status), "ShdPnd:")
	var mask uint64
	_, err = fmt.Sscanf(pending, "%x", &mask)
	require.NoError(t, err)
	return mask&(1<<(unix.SIGKILL-1)) != 0
}

func TestARunThatWakesAfterTheTimeOfTermStillPausesItsCommand(t *testing.T) {
	bothWays(t, func(t *testing.T, w way) {
		s := sidecartest.Start(t, withEarlyTerm())
		command, requireNoTerm := witness(t)
		p := w.start(t, s.Socket, nil, command...)
		pid := p.hearPID()
		stopProcess(t, p.cmd.Process.Pid)
		s.Authority.SetSilent(true)
		await(t, func() bool {
			held, err := s.Keeper.Holds(t.Context())
			require.NoError(t, err)
			return held[0].Term.KillAt.Before(s.Clock.Boot())
		})
		require.NoError(t, p.cmd.Process.Signal(unix.SIGCONT))
		p.hearUntil("the command is killed unless")
		awaitSuspension(t, s, 1)
		requireEndWithZero(t, s, p, pid)
		requireNoTerm()
	})
}
