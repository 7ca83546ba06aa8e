//go:build linux

package wrap

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/sidecar/internal/cli"
	"github.com/forgeyard/concurrency/sidecar/internal/cli/joblog"
	"github.com/forgeyard/concurrency/sidecar/internal/process/runsupervisor"
	"github.com/forgeyard/concurrency/sidecar/internal/process/shell"
	"github.com/forgeyard/concurrency/sidecar/internal/process/supervise"
)

// Exit codes with a meaning of their own: of timeout(1), and of shells and the
// programs that start others.
const (
	ExitTimedOut   = 124
	exitNotAllowed = 126
)

// ExitCodePrefix begins the text about an exit code. Data 0.1: the record of a failed
// `forgeyard once` has its code only behind it.
const ExitCodePrefix = "exit code "

// DescribeExitCode describes an exit code for users.
func DescribeExitCode(code int) string {
	said := ExitCodePrefix + strconv.Itoa(code)
	switch {
	case code == ExitTimedOut:
		return said + " (it ran out of time)"
	case code == exitNotAllowed || code == cli.ExitNotStarted:
		return said + " (shells have it for a command that cannot be started)"
	case code > shell.ExitOfSignal:
		return fmt.Sprintf("%s (signal %d ended it)", said, code-shell.ExitOfSignal)
	}
	return said
}

// ExitErrorFor returns the exit code of the wrapper. It is that of the command, except that a 0
// with an unknown outcome must not look like success.
func ExitErrorFor(code int, state effect.State) error {
	switch {
	case code != 0:
		return &cli.ExitError{Code: code}
	case state == effect.Unknown:
		return &cli.ExitError{Code: cli.ExitBlocked}
	}
	return nil
}

// codeRange is exit codes from first to last.
type codeRange struct{ first, last int }

// CodeRanges is a set of exit codes.
type CodeRanges []codeRange

// Contains reports whether the code is in the set.
func (c CodeRanges) Contains(code int) bool {
	return slices.ContainsFunc(c, func(r codeRange) bool { return r.first <= code && code <= r.last })
}

// AnyOutside reports whether any code is below first or above last.
func (c CodeRanges) AnyOutside(first, last int) bool {
	return slices.ContainsFunc(c, func(r codeRange) bool { return r.first < first || r.last > last })
}

// Add reads codes and ranges of them, as 28,52-56.
func (c *CodeRanges) Add(text string) error {
	for part := range strings.SplitSeq(text, ",") {
		from, to, isRange := strings.Cut(part, "-")
		if !isRange {
			to = from
		}
		first, err := strconv.Atoi(from)
		last, lastErr := strconv.Atoi(to)
		if err != nil || lastErr != nil || first < 0 || last > 255 || first > last {
			return errors.New("must be exit codes from 0 to 255, or ranges of them, such as 28,52-56")
		}
		*c = append(*c, codeRange{first, last})
	}
	return nil
}

// WithExitReporting makes the end of a command visible to its caller. A failure of its own is marked in the log
// of a CI job. An interrupt on a terminal ends this process by INT, so that a script or a loop ends
// too; its shell still reports 130.
func WithExitReporting(a *cli.App, cmd *cobra.Command) *cobra.Command {
	run := cmd.RunE
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		err := run(cmd, args)
		exit, ok := errors.AsType[*cli.ExitError](err)
		if !ok {
			return err
		}
		if exit.Text != "" {
			joblog.Of(a.Process).Failure(cmd.CommandPath(), exit.Text)
		}
		if exit.Code == cli.ExitInterrupted && slices.ContainsFunc(runsupervisor.StandardFiles(), supervise.InForeground) {
			exit.Die = supervise.DieOfInterrupt
		}
		return err
	}
	return cmd
}
