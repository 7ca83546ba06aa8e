package main

import (
	"github.com/spf13/cobra"

	"github.com/forgeyard/concurrency/sidecar/internal/cli"
	"github.com/forgeyard/concurrency/sidecar/internal/cli/dev"
	"github.com/forgeyard/concurrency/sidecar/internal/cli/effect"
	"github.com/forgeyard/concurrency/sidecar/internal/cli/giveback"
	"github.com/forgeyard/concurrency/sidecar/internal/cli/local"
	"github.com/forgeyard/concurrency/sidecar/internal/cli/offline"
	"github.com/forgeyard/concurrency/sidecar/internal/cli/once"
	"github.com/forgeyard/concurrency/sidecar/internal/cli/release"
	"github.com/forgeyard/concurrency/sidecar/internal/cli/renew"
	"github.com/forgeyard/concurrency/sidecar/internal/cli/run"
	"github.com/forgeyard/concurrency/sidecar/internal/cli/stepfence"
	"github.com/forgeyard/concurrency/sidecar/internal/cli/stephelper"
	"github.com/forgeyard/concurrency/sidecar/internal/cli/wrap"
	"github.com/forgeyard/concurrency/sidecar/internal/process/runsupervisor"
	"github.com/forgeyard/concurrency/sidecar/internal/process/sshmux"
	"github.com/forgeyard/concurrency/sidecar/internal/process/toolwrap"
)

// execIfHelper does not return if a run has started this program as one of its processes, or a job through a link on
// its PATH, such as ssh, lsof or bash.
func execIfHelper(args []string) {
	stepfence.ExecIfShell(args)
	sshmux.ExecIfWrapper(args)
	toolwrap.ExecIfWrapper(args)
	wrap.ExitIfNetworkBuilder(args) // it has the first argument of an inner supervisor, so it comes first
	runsupervisor.ExitIfStartedByRun(args)
}

// localCommands are those that need a sidecar on the same machine, or start one.
func localCommands(a *cli.App) []*cobra.Command {
	return []*cobra.Command{
		dev.NewCommand(a),
		local.NewCommand(a), wrap.WithExitReporting(a, run.NewCommand(a)), wrap.WithExitReporting(a, effect.NewCommand(a)), wrap.WithExitReporting(a, once.NewCommand(a)),
		wrap.WithExitReporting(a, run.NewAcquireCommand(a)), wrap.WithExitReporting(a, release.NewCommand(a)), renew.NewCommand(a),
		giveback.NewCommand(a), offline.NewCommand(a), run.NewViaServeCommand(a),
		renew.NewBackgroundCommand(a), stephelper.NewCommand(), run.NewStepNetworkCommand(a),
	}
}
