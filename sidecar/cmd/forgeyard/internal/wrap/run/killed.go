//go:build linux

package run

import (
	"context"
	"syscall"

	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/sidecar/client"
	"github.com/forgeyard/concurrency/sidecar/cmd/forgeyard/internal/wrap"
)

// lastSignal is the highest number of a signal on Linux.
const lastSignal = 64

// isKilledExitCode reports whether an exit code says that a signal ended the command, or a program
// that it waited for: a shell, docker and kubectl exit with 128+n then. A command that was asked to
// end could clean up, and counts as ended by itself.
func isKilledExitCode(code int) bool {
	n := code - wrap.ExitOfSignal
	_, asked := wrap.DescribeStopSignal(syscall.Signal(n))
	return 0 < n && n <= lastSignal && !asked
}

// recordUnknownOutcome records for each scope that the outcome of a killed command is unknown. If it returns
// false, the scopes must not be released: then the end of this process says the same.
func (r *scopeRun) recordUnknownOutcome(ctx context.Context, c *client.Client, parts []client.Part, code int) bool {
	ctx, cancelWait := context.WithTimeout(context.WithoutCancel(ctx), wrap.OutcomeTimeout)
	defer cancelWait()
	for _, p := range parts {
		e, err := c.BeginUnder(ctx, p.Key(), client.Undertaking{Provider: effect.CommandProvider, Operation: commandName(r.args[0])})
		if err == nil {
			err = e.Finish(ctx, effect.Unknown, wrap.DescribeExitCode(code))
		}
		if err != nil {
			return false
		}
	}
	return true
}
