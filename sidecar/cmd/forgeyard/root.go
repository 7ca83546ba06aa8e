package main

import (
	"context"
	"slices"
	_ "time/tzdata" // times may name a zone, and an image or Windows has no database of them

	"github.com/spf13/cobra"

	"github.com/forgeyard/concurrency/shared/buildinfo"
	"github.com/forgeyard/concurrency/shared/cmdline"
	"github.com/forgeyard/concurrency/shared/places"
	"github.com/forgeyard/concurrency/sidecar/cmd/forgeyard/internal/cli"
	"github.com/forgeyard/concurrency/sidecar/cmd/forgeyard/internal/convert"
	"github.com/forgeyard/concurrency/sidecar/cmd/forgeyard/internal/guards"
	"github.com/forgeyard/concurrency/sidecar/cmd/forgeyard/internal/operator"
	"github.com/forgeyard/concurrency/sidecar/cmd/forgeyard/internal/sites"
)

// runCLI is the program without the process around it.
func runCLI(ctx context.Context, args []string, p cli.Process) error {
	root := newRootCommand(&cli.App{Process: p}, args...)
	args, err := cmdline.Straighten(root, args)
	if err != nil {
		return &cli.ExitError{Code: cli.ExitUsage, Text: err.Error()}
	}
	root.SetArgs(args)
	return root.ExecuteContext(ctx)
}

// newRootCommand is the command that has all others. If the arguments begin with a command that needs the
// sidecar, it leaves out those for users, because `forgeyard run` starts this program three times.
func newRootCommand(a *cli.App, args ...string) *cobra.Command {
	root := cli.NewParentCommand("forgeyard", "See, take and end leases on things that must not be touched by two at once")
	root.Example = "  forgeyard run --scope acme/environment:prod --wait 30m -- ./deploy\n" +
		"  forgeyard concurrency explain acme/environment:prod"
	root.SilenceUsage, root.SilenceErrors, root.Version = true, true, buildinfo.Software("forgeyard")
	f := root.PersistentFlags()
	f.StringVarP(&a.Config, "config", "c", a.Env(places.ConfigVariable, ""),
		"YAML file with address, ca and token_file of the authority. Otherwise FORGEYARD_CONFIG, "+places.SystemConfig+" or the file of your dev authority, in this order")
	f.StringVar(&a.Socket, "socket", a.Env(cli.SocketVariable, places.UnitSocket),
		"socket of this machine's sidecar. Otherwise FORGEYARD_SOCKET, the socket of the packaged unit or that of your own sidecar, in this order")
	f.StringVar(&a.Site, "site", "", "`name` of a site under sites in that YAML file: ask its authority or its sidecar, and no other")
	f.StringVarP(&a.Output, "output", "o", cli.TableFormat, "table, json or yaml")
	root.PersistentPreRunE = a.Prepare
	root.SetFlagErrorFunc(func(_ *cobra.Command, err error) error { return &cli.ExitError{Code: cli.ExitUsage, Text: err.Error()} })
	for _, c := range localCommands(a) {
		root.AddCommand(cli.NeedsSidecar(c))
	}
	if len(args) == 0 || !slices.ContainsFunc(root.Commands(), func(c *cobra.Command) bool { return c.Name() == args[0] }) {
		root.AddCommand(operator.ConcurrencyCommand(a), operator.DevicesCommand(a), operator.TokenCommand(a), guards.NewCommand(a), convert.Command(a))
		root.AddCommand(sites.Commands(a)...)
	}
	addTracingToCommands(a, root)
	root.SetUsageFunc(cli.Usage)
	a.Complete(root)
	a.NormalizeFlagInput(root)
	root.SetIn(a.In)
	root.SetOut(a.Out)
	root.SetErr(a.Err)
	return root
}
