//go:build linux

package wrap

import (
	"errors"
	"slices"

	"github.com/spf13/cobra"

	"github.com/forgeyard/concurrency/sidecar/cmd/forgeyard/internal/cli"
	"github.com/forgeyard/concurrency/sidecar/cmd/forgeyard/internal/joblog"
	"github.com/forgeyard/concurrency/sidecar/internal/process/runsupervisor"
	"github.com/forgeyard/concurrency/sidecar/internal/process/supervise"
)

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
