//go:build linux

package wrap

import (
	"context"
	"errors"
	"slices"

	"github.com/forgeyard/concurrency/sidecar/cmd/forgeyard/internal/cli"
	"github.com/forgeyard/concurrency/sidecar/internal/process/confine"
	"github.com/forgeyard/concurrency/sidecar/internal/process/runsupervisor"
	"github.com/forgeyard/concurrency/sidecar/internal/process/supervise"
)

// CheckConfinement says why this machine cannot confine a command.
func CheckConfinement(env []string) error {
	return confine.Check(selfExe, []string{runsupervisor.ProcessName, runsupervisor.InnerCommand}, env)
}

// InNetwork makes StartSupervised start the command in the namespace of n.
func InNetwork(n *confine.Network) func(*supervise.Spec) {
	return func(s *supervise.Spec) {
		supervisor := s.Path
		s.Path = selfExe // the small supervisor cannot set up a namespace
		s.WatcherPath = supervisor
		s.Args = slices.Insert(s.Args, 2, n.Argument(), supervisor)
		s.AddNamespaces = n.AddNamespaces
	}
}

// enterNetwork sets up the namespace of the first argument, and becomes the supervisor that the second one
// names. CheckConfinement passes only the first, and ends this process before that.
func enterNetwork(ctx context.Context, a *cli.App, args []string) error {
	supervisor, supervisorArgs := selfExe, []string{runsupervisor.ProcessName, runsupervisor.InnerCommand}
	if len(args) > 1 {
		supervisor, supervisorArgs = args[1], append(supervisorArgs, args[2:]...)
	}
	err := confine.Enter(ctx, args[0], supervisor, supervisorArgs, a.Environ)
	if errors.Is(err, confine.ErrReported) {
		return &cli.ExitError{Code: cli.ExitNotStarted}
	}
	return &cli.ExitError{Code: cli.ExitNotStarted, Text: err.Error()}
}
