//go:build linux

package run

import "github.com/forgeyard/concurrency/shared/lease"

// judgeCommand returns the result of a command that has exited with code. verdict is that of the watcher.
// A command that was told to end and exits with 0 may have done only a part of its work.
func judgeCommand(verdict error, code int, wasCancelled bool) lease.JobResult {
	switch {
	case code != 0:
		return lease.JobResult{Status: lease.JobFailed, ExitCode: code}
	case verdict != nil || wasCancelled:
		return lease.JobResult{}
	}
	return lease.JobResult{Status: lease.JobSucceeded}
}
