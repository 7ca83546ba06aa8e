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

// listSignals has the two that Go makes of the events of a console.
func listSignals() []os.Signal { return []os.Signal{os.Interrupt, syscall.SIGTERM} }

func isCancel(os.Signal) bool { return true }

func (s *session) handleOtherSignal(os.Signal) {}

// newUninterruptedCommand returns a command that Ctrl-C does not reach.
func newUninterruptedCommand(args []string) *exec.Cmd {
	c := exec.Command(args[0], args[1:]...)
	c.SysProcAttr = &syscall.SysProcAttr{CreationFlags: windows.CREATE_NEW_PROCESS_GROUP}
	return c
}

// ExecIfHelper does nothing, because a job on Windows has no helpers.
func ExecIfHelper([]string) {}
