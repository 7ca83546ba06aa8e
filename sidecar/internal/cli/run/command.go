package run

import (
	"fmt"

	"github.com/spf13/cobra"

	"github.com/forgeyard/concurrency/sidecar/internal/cli"
	"github.com/forgeyard/concurrency/sidecar/internal/cli/via"
	"github.com/forgeyard/concurrency/sidecar/internal/cli/wrap"
)

// NewCommand returns `forgeyard run`.
func NewCommand(a *cli.App) *cobra.Command {
	var f runFlags
	var remote viaFlags
	cmd := &cobra.Command{
		Use:                   "run --scope SCOPE [flags] -- COMMAND [ARG ...]",
		Short:                 "Run a command while holding a scope",
		Long:                  runHelp,
		Example:               runExamples,
		DisableFlagsInUseLine: true,
		Annotations:           map[string]string{cli.WrapperAnnotation: "yes", cli.EndAnnotation: fmt.Sprintf(runHelpEnd, cli.ExitTable())},
		RunE: func(cmd *cobra.Command, args []string) error {
			if cmd.Flags().Changed("via") {
				return runVia(a, f, remote, cmd.Flags(), args)
			}
			if remote.opensPorts {
				return &cli.ExitError{Code: cli.ExitUsage, Text: "--open-ports: needs --via; without it the command gets every address, so remove the flag"}
			}
			return runHere(a, f, cmd, args)
		},
	}
	f.addFlags(cmd.Flags())
	addFlagGroup(cmd.Flags(), "Without a sidecar", remote.addFlags)
	via.RecordFlags(cmd.Flags(), &remote.forwarded)
	listAsCommon(cmd.Flags(), "scope", "any", "wait", "lock-only", "confine")
	wrap.EndFlagsAtCommand(cmd)
	return cmd
}
