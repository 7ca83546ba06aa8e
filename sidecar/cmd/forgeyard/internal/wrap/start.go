//go:build linux

package wrap

import (
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/forgeyard/concurrency/sidecar/cmd/forgeyard/internal/cli"
	"github.com/forgeyard/concurrency/sidecar/internal/process/confine"
	"github.com/forgeyard/concurrency/sidecar/internal/process/runsupervisor"
	"github.com/forgeyard/concurrency/sidecar/internal/process/supervise"
)

// StartSupervised starts a command below a second supervisor process, so that after kill -9 of
// either one, the other ends the command. With a cgroup, a third process does that when both are
// killed. They hold the descriptor keep open until then, unless it is zero.
func StartSupervised(args, env []string, keep uintptr, options ...func(*supervise.Spec)) (*supervise.Group, error) {
	return FindSupervisor().Start(args, env, keep, options...)
}

// Start is StartSupervised with this supervisor.
func (s Supervisor) Start(args, env []string, keep uintptr, options ...func(*supervise.Spec)) (*supervise.Group, error) {
	if _, err := supervise.Find(args[0]); err != nil {
		return nil, fmt.Errorf("start %s: %w", args[0], err)
	}
	spec := supervise.Spec{
		Path: string(s), Args: runsupervisor.InnerArguments(keep, args), Env: addSidecarToNoProxy(env),
		Files: runsupervisor.StandardFiles(), Keep: keep, Inner: true, Terminal: true, Watcher: []string{runsupervisor.ProcessName, runsupervisor.WatchCommand},
	}
	for _, apply := range options {
		apply(&spec)
	}
	return supervise.Start(spec)
}

// NewSuperviseCommand is the parent of the command. Only a run starts it, hence it is hidden.
func NewSuperviseCommand(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use: runsupervisor.InnerCommand + " PID DESCRIPTOR COMMAND [ARG ...]", Hidden: true, DisableFlagParsing: true,
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) > 0 && confine.IsArgument(args[0]) {
				return enterNetwork(cmd.Context(), a, args)
			}
			switch code, err := runsupervisor.RunInner(args, a.Environ); {
			case errors.Is(err, runsupervisor.ErrUsage):
				return &cli.ExitError{Code: cli.ExitUsage, Text: err.Error()}
			case err != nil:
				return &cli.ExitError{Code: code, Text: err.Error()}
			case code != 0:
				return &cli.ExitError{Code: code}
			}
			return nil
		},
	}
}

// NewWatchCommand ends what is left in a cgroup after the death of its run.
func NewWatchCommand(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use: runsupervisor.WatchCommand + " DIRECTORY", Hidden: true, Args: cobra.ExactArgs(1),
		RunE: func(_ *cobra.Command, args []string) error { return runsupervisor.RunWatcher(args[0]) },
	}
}
