//go:build linux

package renew

import (
	"cmp"
	"context"
	"fmt"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/forgeyard/concurrency/shared/text/cmdline"
	"github.com/forgeyard/concurrency/sidecar/internal/cli"
	"github.com/forgeyard/concurrency/sidecar/internal/cli/wrap"
)

const help = `Keep the leases of ` + "`forgeyard acquire --job-pid`" + ` or --ends-with-job for as long as this script
runs. The command leaves a process in the background, and exits. Call it in each script of
the job. With --pid, that process replaces the one of --job-pid.

The leases end 40 s after the last such script, as those of a job that has died. After a
SIGTERM, the script counts as running until its cleanup has ended.

It never acquires a scope, does not extend --for, and sends nothing to the authority.`

const helpEnd = `Exit codes:
  0     the job has a lease
  115   the job has no lease on this machine: it was refused, or its lease has ended
  116   the sidecar has not responded within 10 s. If the job has a lease, the renewals begin when it does
  2     invalid arguments`

const pidFlag = "pid"

// renewal holds the flags of both commands.
type renewal struct {
	app     *cli.App
	lineage string
	// given has the flags of the command line.
	given *pflag.FlagSet
}

// NewCommand returns `forgeyard renew`.
func NewCommand(a *cli.App) *cobra.Command {
	r := &renewal{app: a}
	var pid int
	cmd := r.withFlags(&cobra.Command{
		Use:                   "renew [flags]",
		Short:                 "Keep the leases of this job while its script runs",
		Long:                  help,
		Args:                  cmdline.NoArgs,
		DisableFlagsInUseLine: true,
		Example:               "  forgeyard renew\n  if forgeyard renew --lineage pipeline-77; then ./cleanup.sh; fi",
		Annotations:           map[string]string{cli.EndAnnotation: helpEnd},
		RunE:                  func(cmd *cobra.Command, _ []string) error { return r.startAndReport(cmd.Context(), pid) },
	})
	cmd.Flags().IntVar(&pid, pidFlag, 0, "`id` of the process that runs the script (default: the nearest shell above this command)")
	return cmd
}

func (r *renewal) withFlags(cmd *cobra.Command) *cobra.Command {
	cmd.Flags().StringVar(&r.lineage, "lineage", "", "`name` that was given to forgeyard acquire (default: $"+wrap.LineageVariable+", which it prints)")
	r.given = cmd.Flags()
	return cmd
}

// startAndReport starts the background process before it asks the sidecar, which may be down for now. That process
// ends by itself if the job has no lease.
func (r *renewal) startAndReport(ctx context.Context, pid int) error {
	r.lineage = cmp.Or(r.lineage, r.app.Env(wrap.LineageVariable, ""))
	if r.lineage == "" {
		text := "--lineage: must be given, because " + wrap.LineageVariable + " of `forgeyard acquire` is not set"
		return &cli.ExitError{Code: cli.ExitUsage, Text: text}
	}
	s, err := findScript(r.app.Process, pid)
	if err != nil {
		return &cli.ExitError{Code: cli.ExitUsage, Text: err.Error()}
	}
	if err := r.startBackground(s); err != nil {
		return fmt.Errorf("start the renewals: %w. The leases of this job end without them", err)
	}
	holds, err := r.findHolds(ctx)
	if len(holds) > 0 {
		if pid != 0 {
			r.moveSteps(ctx, holds, pid)
		}
		return nil
	}
	if err != nil {
		text := wrap.DescribeUnreachable(r.app.Socket, err) + ". If this job has a lease, the renewals begin when the sidecar responds"
		return &cli.ExitError{Code: cli.ExitUnreachable, Text: text}
	}
	text := fmt.Sprintf("nothing is renewed, because this job has no lease for %s on this machine. Its acquire has failed, or the lease has ended", r.lineage)
	return &cli.ExitError{Code: cli.ExitLost, Text: text}
}
