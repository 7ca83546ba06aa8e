//go:build unix

package via

import (
	"os"
	"os/exec"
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

var (
	cancelSignals    = []os.Signal{syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP, syscall.SIGQUIT}
	forwardedSignals = []os.Signal{syscall.SIGUSR1, syscall.SIGUSR2, syscall.SIGALRM, syscall.SIGABRT, syscall.SIGWINCH}
)

// listSignals has SIGPIPE, so that a closed log does not end the job. SIGCHLD brings the next check forward.
func listSignals() []os.Signal {
	return slices.Concat(cancelSignals, forwardedSignals, []os.Signal{syscall.SIGTSTP, syscall.SIGPIPE, syscall.SIGCHLD})
}

func isCancel(s os.Signal) bool { return slices.Contains(cancelSignals, s) }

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
