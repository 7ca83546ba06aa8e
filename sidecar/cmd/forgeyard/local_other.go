//go:build !linux

package main

import (
	"fmt"

	"github.com/spf13/cobra"

	"github.com/forgeyard/concurrency/sidecar/cmd/forgeyard/internal/cli"
)

// localCommands stand for those that need a sidecar on the same machine. Sidecars
// run on Linux only.
func localCommands(*cli.App) []*cobra.Command {
	return []*cobra.Command{
		newLinuxOnlyCommand("sidecar", "What the sidecar of this machine knows"),
		newLinuxOnlyCommand("run", "Run a command while holding a scope"),
		newLinuxOnlyCommand("acquire", "Acquire a scope for the following steps of a job"),
		newLinuxOnlyCommand("release", "Release what `forgeyard acquire` holds"),
		newLinuxOnlyCommand("effect", "Run a command that changes something outside this machine"),
		newLinuxOnlyCommand("give-back", "Give back the scopes that a pipeline has kept"),
		newLinuxOnlyCommand("offline", "Take the device of this job out of service"),
		newLinuxOnlyCommand("once", "Run a command unless somebody has, on whatever machine"),
	}
}

func newLinuxOnlyCommand(name, short string) *cobra.Command {
	return &cobra.Command{
		Use: name, Short: short + " (on Linux)", DisableFlagParsing: true,
		RunE: func(c *cobra.Command, _ []string) error {
			return &cli.ExitError{Code: cli.ExitUnreachable, Text: fmt.Sprintf("`%s` needs Linux and a sidecar on the same machine; the operator commands, such as `forgeyard leases`, work here", c.CommandPath())}
		},
	}
}
