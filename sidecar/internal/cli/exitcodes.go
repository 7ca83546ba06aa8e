package cli

import (
	"errors"
	"fmt"
	"strings"

	"github.com/forgeyard/concurrency/shared/text/cmdline"
)

// The exit codes of DESIGN 6.10. `forgeyard run` ends with the command's own
// below and above these; the other commands use usage, unreachable and refused.
const (
	ExitUsage         = 2   // an argument is invalid
	ExitWaitTimeout   = 113 // the scope stayed busy, or a quota stayed full, for all of `--wait`. `once`: another process may still be running the request
	ExitSuperseded    = 114 // a newer run replaced this one
	ExitLost          = 115 // the lease was lost or not confirmed in time, and the command was stopped
	ExitUnreachable   = 116 // the sidecar or the authority did not respond. Check `forgeyard sidecar status`
	ExitRefused       = 117 // the request was rejected, for example by a freeze, a missing role or another site, or the run cannot fence the command. `once`: also if the key belongs to another request
	ExitBlocked       = 118 // the scope is blocked or quarantined. An inner `run`: the same command line has an unknown outcome in this job. `once`, `effect`: the outcome is unknown. `reopen`: a scope stays closed
	ExitNeedsApproval = 119 // `force-release`: the request was recorded, and needs a second operator
	ExitNotStarted    = 127 // the command was not found or could not start
	ExitInterrupted   = 130 // interrupted before the command started
)

// InterruptedText goes with ExitInterrupted.
const InterruptedText = "interrupted while waiting for the scope; the command was not started"

// exitMeanings says what each code of `forgeyard run` means, in the order in
// which users look them up.
var exitMeanings = []struct {
	code  int
	means string
}{
	{ExitWaitTimeout, "the scope did not become free within --wait"},
	{ExitSuperseded, "superseded: a newer run replaced this one"},
	{ExitLost, "the lease was lost or could not be confirmed in time; the command was ended"},
	{ExitUnreachable, "the sidecar or the authority did not respond; the command was not started"},
	{ExitRefused, "the request was rejected, or the fence cannot start; with --patient the run waits for a closed scope"},
	{ExitBlocked, "the scope is blocked or quarantined until somebody reopens it"},
	{ExitNotStarted, "the command was not found or could not be started"},
	{ExitInterrupted, "interrupted while waiting; the command was not started"},
	{ExitUsage, "invalid arguments"},
}

// ExitTable lists the exit codes of a run, for its help.
func ExitTable() string {
	lines := []string{"  0..112   exit code of the command", "  128+n    signal n ended the command"}
	for _, m := range exitMeanings {
		lines = append(lines, fmt.Sprintf("  %-8d %s", m.code, m.means))
	}
	lines = append(lines, "  other    exit code of the command too")
	return strings.Join(lines, "\n")
}

func CodeOf(err error) int {
	if exit, ok := errors.AsType[*ExitError](err); ok {
		return exit.Code
	}
	return cmdline.ExitCode(err)
}

// ExitError carries an exit code of its own; an empty text prints nothing.
type ExitError struct {
	Code int
	Text string
	Die  func() // if set, it may end the process by a signal after the text is printed
}

func (e *ExitError) Error() string { return e.Text }
