package main

import (
	"github.com/spf13/cobra"

	"github.com/forgeyard/concurrency/sidecar/cmd/forgeyard/internal/cli"
	"github.com/forgeyard/concurrency/sidecar/cmd/forgeyard/internal/local"
	"github.com/forgeyard/concurrency/sidecar/cmd/forgeyard/internal/wrap"
	"github.com/forgeyard/concurrency/sidecar/cmd/forgeyard/internal/wrap/effect"
	"github.com/forgeyard/concurrency/sidecar/cmd/forgeyard/internal/wrap/giveback"
	"github.com/forgeyard/concurrency/sidecar/cmd/forgeyard/internal/wrap/once"
	"github.com/forgeyard/concurrency/sidecar/cmd/forgeyard/internal/wrap/release"
	"github.com/forgeyard/concurrency/sidecar/cmd/forgeyard/internal/wrap/run"
)

// localCommands are those that need a sidecar on the same machine.
func localCommands(a *cli.App) []*cobra.Command {
	return []*cobra.Command{
		local.Command(a), wrap.TellEnd(a, run.NewCommand(a)), wrap.TellEnd(a, effect.NewCommand(a)), wrap.TellEnd(a, once.NewCommand(a)),
		wrap.TellEnd(a, run.NewAcquireCommand(a)), wrap.TellEnd(a, release.NewCommand(a)),
		giveback.NewCommand(a), wrap.SuperviseCommand(a), wrap.WatchCommand(a),
	}
}
