package via

import (
	"math"
	"syscall"

	"github.com/forgeyard/concurrency/sidecar/internal/process/shell"
)

// Exit codes as a POSIX shell has them.
const (
	exitInterrupted = shell.ExitOfSignal + int(syscall.SIGINT)
	exitKilled      = shell.ExitOfSignal + int(syscall.SIGKILL)
	exitFailed      = 255
)

// ExitUnfinishedWork ends a run whose command has exited with 0, and has left unfinished work. It is the code of any
// other error, because those from 113 on say that the command did not start or has lost its lease.
const ExitUnfinishedWork = 1

// Exit codes of Windows. A process that dies of an exception has the code of that exception.
const (
	statusControlCExit = 0xC000013A
	systemException    = 0xC // the first four bits, as in an access violation
	runtimeException   = 0xE // the same, as in an exception of C++ or .NET
)

// translateWindowsCode returns the code by which the outcome is judged. A crash counts as a kill. Other codes keep
// their value if the history can store it, so that 256 never becomes a success.
func translateWindowsCode(code uint32) int {
	kind := code >> 28
	switch {
	case code == statusControlCExit:
		return exitInterrupted
	case kind == systemException || kind == runtimeException:
		return exitKilled
	case code > math.MaxInt32:
		return exitFailed
	}
	return int(code)
}
