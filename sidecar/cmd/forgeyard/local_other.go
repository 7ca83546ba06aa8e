//go:build !linux

package main

import (
	"fmt"

	"github.com/spf13/cobra"

	"github.com/forgeyard/concurrency/sidecar/internal/cli"
	"github.com/forgeyard/concurrency/sidecar/internal/cli/run"
)

// execIfHelper does nothing, because only Linux has confined jobs.
func execIfHelper([]string) {}

// localCommands stand for those that need a sidecar on the same machine. Sidecars
// run on Linux only.
func localCommands(a *cli.App) []*cobra.Command {
	return []*cobra.Command{
		newLinuxOnlyCommand("dev", "Run an authority and a sidecar on this machine"),
		newLinuxOnlyCommand("sidecar", "Inspect the sidecar of this machine"),
		run.NewCommand(a),
		newLinuxOnlyCommand("acquire", "Acquire a scope for the following steps of a job"),
		newLinuxOnlyCommand("release", "Release what `forgeyard acquire` holds"),
		newLinuxOnlyCommand("renew", "Keep the leases of this job while its script runs"),
		newLinuxOnlyCommand("effect", "Run a command and record it as one effect"),
		newLinuxOnlyCommand("give-back", "Give back the scopes that a pipeline has kept"),
		newLinuxOnlyCommand("offline", "Take the device of this job out of service"),
		newLinuxOnlyCommand("once", "Run a command only once across all machines"),
	}
}

func newLinuxOnlyCommand(name, short string) *cobra.Command {
	return &cobra.Command{
		Use:                name,
		Short:              short + " (on Linux)",
		DisableFlagParsing: true,
		RunE: func(c *cobra.Command, _ []string) error {
			return &cli.ExitError{Code: cli.ExitUnreachable, Text: fmt.Sprintf("`%s` needs Linux, because it works with a sidecar on the same machine; `forgeyard run --via` and the operator commands, such as `forgeyard leases`, work here", c.CommandPath())}
		},
	}
}
