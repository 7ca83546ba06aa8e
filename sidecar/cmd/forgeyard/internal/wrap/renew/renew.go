//go:build linux

package renew

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"strconv"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/forgeyard/concurrency/shared/cmdline"
	"github.com/forgeyard/concurrency/sidecar/cmd/forgeyard/internal/cli"
	"github.com/forgeyard/concurrency/sidecar/cmd/forgeyard/internal/wrap"
	"github.com/forgeyard/concurrency/sidecar/internal/process/observe"
)

const help = `Keep the leases of ` + "`forgeyard acquire --ends-with-job`" + ` for as long as this script runs. The command
returns at once, and leaves a process in the background. Call it in each script of the job.

The leases end 40 s after the last such script, as those of a job that has died. After a
SIGTERM, the script counts as running until its cleanup has ended.

It never acquires a scope, does not extend --for, and sends nothing to the authority.`

const helpEnd = `Exit codes:
  0     the job has a lease
  115   the job has no lease on this machine: it was refused, or its lease has ended
  116   the sidecar does not respond. If the job has a lease, the renewals begin when it does
  2     invalid arguments`

// backgroundCommand is the hidden command of the process that stays.
const backgroundCommand = "renew-in-background"

// renewal holds the flags of both commands.
type renewal struct {
	app     *cli.App
	lineage string
	pid     int
}

// NewCommand returns `forgeyard renew`.
func NewCommand(a *cli.App) *cobra.Command {
	r := &renewal{app: a}
	return r.withFlags(&cobra.Command{
		Use:                   "renew [flags]",
		Short:                 "Keep the leases of this job while its script runs",
		Long:                  help,
		Args:                  cmdline.NoArgs,
		DisableFlagsInUseLine: true,
		Example:               "  forgeyard renew\n  if forgeyard renew --lineage pipeline-77; then ./cleanup.sh; fi",
		Annotations:           map[string]string{cli.EndAnnotation: helpEnd},
		RunE:                  func(cmd *cobra.Command, _ []string) error { return r.startAndReport(cmd.Context(), cmd.Flags()) },
	})
}

// NewBackgroundCommand returns the command that `forgeyard renew` starts.
func NewBackgroundCommand(a *cli.App) *cobra.Command {
	r := &renewal{app: a}
	return r.withFlags(&cobra.Command{
		Use:    backgroundCommand,
		Hidden: true,
		Run:    func(cmd *cobra.Command, _ []string) { r.renewWhileScriptRuns(cmd.Context()) },
	})
}

func (r *renewal) withFlags(cmd *cobra.Command) *cobra.Command {
	cmd.Flags().StringVar(&r.lineage, "lineage", "", "`name` that was given to forgeyard acquire (default: $"+wrap.LineageVariable+", which it prints)")
	cmd.Flags().IntVar(&r.pid, "pid", 0, "`id` of the process that runs the script (default: the one that has started this command)")
	return cmd
}

func (r *renewal) checkFlags() error {
	if r.lineage == "" {
		r.lineage = r.app.Env(wrap.LineageVariable, "")
	}
	if r.lineage == "" {
		return fmt.Errorf("--lineage: must be given, because %s of `forgeyard acquire` is not set", wrap.LineageVariable)
	}
	if r.pid == 0 {
		r.pid = os.Getppid()
	}
	shell, _ := observe.Identify(r.pid) // one that /proc hides runs while its pid is in use
	if r.pid <= 0 || shell.State() == observe.Gone {
		return fmt.Errorf("--pid %d: must be a process that runs in this container or on this machine", r.pid)
	}
	return nil
}

// startAndReport starts the background process before it asks the sidecar, so that a cancel cannot come in between.
// That process ends by itself if the job has no lease.
func (r *renewal) startAndReport(ctx context.Context, flags *pflag.FlagSet) error {
	if err := r.checkFlags(); err != nil {
		return &cli.ExitError{Code: cli.ExitUsage, Text: err.Error()}
	}
	if err := r.startBackground(flags); err != nil {
		return fmt.Errorf("start the renewals: %w. The leases of this job end without them", err)
	}
	holds, err := r.findHolds(ctx)
	if len(holds) > 0 {
		return nil
	}
	if err != nil {
		text := wrap.DescribeUnreachable(r.app.Socket, err) + ". If this job has a lease, the renewals begin when the sidecar responds"
		return &cli.ExitError{Code: cli.ExitUnreachable, Text: text}
	}
	text := fmt.Sprintf("nothing is renewed, because this job has no lease for %s on this machine. Its acquire has failed, or the lease has ended", r.lineage)
	return &cli.ExitError{Code: cli.ExitLost, Text: text}
}

// startBackground gives the process no output, because a runner waits until nobody has the log of a script open.
func (r *renewal) startBackground(given *pflag.FlagSet) error {
	args := []string{backgroundCommand}
	given.Visit(func(f *pflag.Flag) { args = append(args, "--"+f.Name+"="+f.Value.String()) })
	args = append(args, "--lineage="+r.lineage, "--pid="+strconv.Itoa(r.pid))
	cmd := exec.Command(wrap.SelfExe, args...)
	cmd.Args[0] = "forgeyard"
	cmd.Env = r.app.Environ
	if err := cmd.Start(); err != nil {
		return err
	}
	return cmd.Process.Release()
}
