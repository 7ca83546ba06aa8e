package via

import (
	"os"
	"os/exec"
	"syscall"
	"time"

	"golang.org/x/sys/windows"
)

// readClock returns a time that counts sleep.
func readClock() time.Duration { return windows.DurationSinceBoot() }

// notifyOtherSignals does nothing, because every event of a console is a cancel.
func notifyOtherSignals(chan<- os.Signal) {}

// translateCancel returns TERM, because the command gets Ctrl-Break for every signal.
func translateCancel(os.Signal) os.Signal { return syscall.SIGTERM }

// checkArguments refuses those that a batch file would not get as they were typed.
func checkArguments(path string, args []string) error {
	_, err := newProcess(path, args)
	return err
}

func (s *session) handleOtherSignal(os.Signal) {}

// newUninterruptedCommand returns a command that Ctrl-C does not reach.
func newUninterruptedCommand(args []string) *exec.Cmd {
	c := exec.Command(args[0], args[1:]...)
	c.SysProcAttr = &syscall.SysProcAttr{CreationFlags: windows.CREATE_NEW_PROCESS_GROUP}
	return c
}

// ExecIfHelper does nothing, because a job on Windows has no helpers.
func ExecIfHelper([]string) {}
