//go:build linux

package run

import (
	"cmp"
	"errors"
	"syscall"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/sidecar/client"
	"github.com/forgeyard/concurrency/sidecar/internal/cli/via"
	"github.com/forgeyard/concurrency/sidecar/internal/cli/wrap"
	"github.com/forgeyard/concurrency/sidecar/internal/process/shell"
)

// commandEnd is the ending of a command, with what the run concludes from it. The zero value is for no command.
type commandEnd struct {
	wrap.Ending
	drainResult
	// wasSudoRefused is true if only the fence has kept sudo from working. The script may have ignored that.
	wasSudoRefused bool
	// portInUse says why a server of the job has got no client. It is empty if all could have started without the fence.
	portInUse string
	// hasCrashed is true if the command exited by itself as if killed, and could only act through the sidecar.
	hasCrashed bool
	// mayHaveBypassed is true if the command has not succeeded, and may have bypassed the sidecar.
	mayHaveBypassed bool
	// isOutputRead is true if the output of the run still had its reader at the end of the command.
	isOutputRead bool
	// skipsRelease is true if only the end of this process can tell the sidecar that the outcome is unknown.
	skipsRelease bool
	// result goes into the history of the scope.
	result lease.JobResult
}

// drainResult is how the wait for what a command has sent has ended.
type drainResult struct {
	// undelivered says why a provider has not got all that the command has sent. It is empty if nothing is lost.
	undelivered string
	// leftContainer says that a container in the foreground has outlasted the command. It is empty if none has.
	leftContainer string
	// wasSignalled is true if a signal has come during that wait.
	wasSignalled bool
}

// hasLostHold is false for a command that was told to end while its hold went on: unconfirmed, or superseded.
func (e commandEnd) hasLostHold() bool {
	_, isSuperseded := errors.AsType[*client.SupersededError](e.Verdict)
	return e.Verdict != nil && !e.WasUnconfirmed() && !isSuperseded
}

// describeHiddenFailure says why a command has failed, although its exit code may be 0. It is empty if it has not.
func (e commandEnd) describeHiddenFailure() string {
	return cmp.Or(e.UnfinishedWork, e.undelivered, e.portInUse)
}

// judgeCommand alone decides whether a command has succeeded. One that was told to end and exits with 0 may have
// done only a part of its work, so its result is unknown.
func judgeCommand(end commandEnd) lease.JobResult {
	code := cmp.Or(end.Code, end.CodeOfWork()) // a command of which a part was killed has failed
	switch {
	case code != 0:
		return lease.JobResult{Status: lease.JobFailed, ExitCode: code}
	case end.describeHiddenFailure() != "" || end.wasSudoRefused:
		return lease.JobResult{Status: lease.JobFailed, ExitCode: via.ExitUnfinishedWork}
	case end.Verdict != nil || end.WasCancelled:
		return lease.JobResult{}
	}
	return lease.JobResult{Status: lease.JobSucceeded}
}

// lastSignal is the highest number of a signal on Linux.
const lastSignal = 64

// isKilledExitCode reports whether an exit code says that a signal ended the command, or a program
// that it waited for: a shell, docker and kubectl exit with 128+n then. A command that was asked to
// end could clean up, and counts as ended by itself.
func isKilledExitCode(code int) bool {
	n := code - shell.ExitOfSignal
	_, asked := wrap.DescribeStopSignal(syscall.Signal(n))
	return 0 < n && n <= lastSignal && !asked
}

// countsAsKill is isKilledExitCode, except for a SIGPIPE from the script itself, as from `| head` under pipefail.
func (e commandEnd) countsAsKill(code int) bool {
	if code == shell.CodeOfSignal(syscall.SIGPIPE) {
		return !e.isOutputRead
	}
	return isKilledExitCode(code)
}
