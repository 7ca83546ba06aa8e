package main

import (
	"context"
	"slices"
	_ "time/tzdata" // times may name a zone, and an image or Windows has no database of them

	"github.com/spf13/cobra"

	"github.com/forgeyard/concurrency/shared/host/buildinfo"
	"github.com/forgeyard/concurrency/shared/host/defaultpath"
	"github.com/forgeyard/concurrency/shared/text/cmdline"
	"github.com/forgeyard/concurrency/sidecar/internal/cli"
	"github.com/forgeyard/concurrency/sidecar/internal/cli/guards"
	"github.com/forgeyard/concurrency/sidecar/internal/cli/operator"
	"github.com/forgeyard/concurrency/sidecar/internal/cli/sites"
	"github.com/forgeyard/concurrency/sidecar/internal/convert"
)

// firstCommands begins the help, because the full list is long and in alphabetical order.
const firstCommands = `Start with these five commands:

  dev            Try Forgeyard on this machine
  run            Run a command while holding a scope
  explain        Show who holds a scope, or why it is blocked
  force-release  Take a scope away from a job that hangs
  reopen         Open a blocked scope after you have checked it`

// runCLI is the program without the process around it.
func runCLI(ctx context.Context, args []string, p cli.Process) error {
	root := newRootCommand(&cli.App{Process: p}, args...)
	straight, err := cmdline.Straighten(root, args)
	if err != nil {
		c, _, _ := root.Find(args)
		return c.FlagErrorFunc()(c, err) // that of `acquire` also fails the eval around it
	}
	root.SetArgs(cli.ApplyGrammar(root, straight))
	return cmdline.Execute(ctx, root)
}

// newRootCommand is the command that has all others. If the arguments begin with a command that needs the
// sidecar, it leaves out those for users, because each job waits for its start.
func newRootCommand(a *cli.App, args ...string) *cobra.Command {
	root := cli.NewParentCommand("forgeyard", "Run jobs under leases, and inspect and manage those leases")
	root.Long = root.Short + ".\n\n" + firstCommands
	root.Example = "  forgeyard dev\n" +
		"  forgeyard run --scope acme/environment:prod -- ./deploy.sh\n" +
		"  forgeyard explain acme/environment:prod"
	root.SilenceUsage = true
	root.SilenceErrors = true
	root.Version = buildinfo.Software("forgeyard")
	f := root.PersistentFlags()
	f.StringVarP(&a.Config, "config", "c", a.Env(defaultpath.ConfigVariable, ""),
		"operator's file, as forgeyard-authority add-user writes it. Without the flag: FORGEYARD_CONFIG, then ~/"+defaultpath.UserConfig+", then "+defaultpath.SystemConfig+", then your dev authority, unless this machine has joined a team")
	f.StringVar(&a.Socket, "socket", a.Env(cli.SocketVariable, defaultpath.UnitSocket),
		"socket of this machine's sidecar. Without the flag: FORGEYARD_SOCKET, then the systemd unit's socket, then your own sidecar")
	f.StringVar(&a.Site, "site", "", "`name` of an entry under sites in the --config file; only that site is contacted")
	f.StringVarP(&a.Output, "output", "o", cli.TableFormat, "output format: table, json or yaml")
	root.PersistentPreRunE = a.Prepare
	root.SetFlagErrorFunc(func(_ *cobra.Command, err error) error { return &cli.ExitError{Code: cli.ExitUsage, Text: err.Error()} })
	for _, c := range localCommands(a) {
		cmdline.AddCommandGroup(root, "Run jobs", cli.NeedsSidecar(c))
	}
	if len(args) == 0 || !slices.ContainsFunc(root.Commands(), func(c *cobra.Command) bool { return c.Name() == args[0] }) {
		operator.AddCommands(a, root)
		cmdline.AddCommandGroup(root, "Manage sites", sites.Commands(a)...)
		root.AddCommand(guards.NewCommand(a), convert.Command(a), a.NewVersionCommand())
		addSynonyms(root)
	}
	addTracingToCommands(a, root)
	root.SetUsageFunc(cmdline.Usage)
	cli.AddScopeForms(root)
	a.Complete(root)
	a.NormalizeFlagInput(root)
	root.SetIn(a.In)
	root.SetOut(a.Out)
	root.SetErr(a.Err)
	return root
}

// addSynonyms makes the commands of similar tools lead to a hint.
func addSynonyms(root *cobra.Command) {
	synonyms := map[string][]string{
		"run": {"lock", "exec"}, "force-release": {"unlock", "revoke"}, "leases": {"list", "ls", "get", "locks"}, "waiters": {"queue"},
		"explain": {"describe", "show", "inspect"}, "doctor": {"health"}, "reopen": {"unblock"}, "audit": {"log", "logs", "history"},
	}
	for _, c := range root.Commands() {
		c.SuggestFor = synonyms[c.Name()]
	}
}
