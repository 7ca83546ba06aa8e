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
		s.Path = selfExe // the small supervisor cannot set up a namespace
		s.Args, s.AddNamespaces = slices.Insert(s.Args, 2, n.Argument()), n.AddNamespaces
	}
}

// enterNetwork sets up the namespace, and starts the supervisor again without the first argument.
func enterNetwork(ctx context.Context, a *cli.App, args []string) error {
	err := confine.Enter(ctx, args[0], selfExe, append([]string{runsupervisor.ProcessName, runsupervisor.InnerCommand}, args[1:]...), a.Environ)
	if errors.Is(err, confine.ErrReported) {
		return &cli.ExitError{Code: cli.ExitNotStarted}
	}
	return &cli.ExitError{Code: cli.ExitNotStarted, Text: err.Error()}
}
