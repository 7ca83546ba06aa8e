//go:build unix

package via

import (
	"os"
	"os/exec"
	"os/signal"
	"slices"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// readClock returns a time that counts sleep, and that all processes of this machine share.
func readClock() time.Duration {
	var now unix.Timespec
	if err := unix.ClockGettime(sleepCountingClock, &now); err != nil {
		panic("via: read the clock: " + err.Error()) // the watchdog then kills the command
	}
	return time.Duration(now.Nano())
}

var forwardedSignals = []os.Signal{syscall.SIGUSR1, syscall.SIGUSR2, syscall.SIGALRM, syscall.SIGABRT, syscall.SIGWINCH}

// notifyOtherSignals catches those that are no cancel. SIGPIPE is among them, so that a closed log does not end the
// job. SIGCHLD brings the next check forward.
func notifyOtherSignals(to chan<- os.Signal) {
	all := slices.Concat(forwardedSignals, []os.Signal{syscall.SIGTSTP, syscall.SIGPIPE, syscall.SIGCHLD})
	signal.Notify(to, slices.DeleteFunc(all, signal.Ignored)...)
}

// translateCancel returns the signal that the command gets for a cancel.
func translateCancel(s os.Signal) os.Signal { return s }

// checkArguments refuses none, because no shell reads them.
func checkArguments(string, []string) error { return nil }

const cannotSuspend = "a job with --via cannot be suspended, because it would lose its lease. Ctrl-C cancels it"

func (s *session) handleOtherSignal(sig os.Signal) {
	switch {
	case sig == syscall.SIGTSTP:
		s.say(cannotSuspend)
	case slices.Contains(forwardedSignals, sig) && s.isRunning():
		s.command.group.signal(sig)
	}
}

// newUninterruptedCommand returns a command that outlasts a cancel of the job. It stays in this process group, so that
// it can ask for a passphrase. OpenSSH keeps ignoring the signals that it was started with ignored.
func newUninterruptedCommand(args []string) *exec.Cmd {
	return exec.Command("/bin/sh", append([]string{"-c", `trap "" INT TERM HUP QUIT TSTP; exec "$@"`, "sh"}, args...)...)
}
