package cmdline

import (
	"fmt"

	"github.com/spf13/cobra"
)

// NewParentCommand returns a command that only has subcommands. It suggests some for an unknown one.
func NewParentCommand(name, short string) *cobra.Command {
	return &cobra.Command{
		Use:                        name,
		Short:                      short,
		Annotations:                map[string]string{ParentAnnotation: "yes"},
		Args:                       cobra.ArbitraryArgs,
		SuggestionsMinimumDistance: maxTypos,
		RunE: func(c *cobra.Command, args []string) error {
			if len(args) == 0 {
				return c.Help()
			}
			return newUnknownCommandError(c, args[0])
		},
	}
}

// NoArgs rejects every argument. Use it instead of cobra.NoArgs, which calls the argument an unknown
// command even if the command has no subcommands.
func NoArgs(c *cobra.Command, args []string) error {
	switch {
	case len(args) == 0:
		return nil
	case c.HasAvailableSubCommands():
		return fmt.Errorf("`%s` takes no argument, and has no subcommand %q: `%[1]s --help` lists its subcommands and flags", c.CommandPath(), args[0])
	default:
		return fmt.Errorf("`%s` takes no argument, but got %q: `%[1]s --help` lists its flags", c.CommandPath(), args[0])
	}
}

// NewVersionCommand returns a command that prints the same as --version.
func NewVersionCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "version",
		Short: "Print the version",
		Args:  NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			_, err := fmt.Fprintln(c.OutOrStdout(), c.Root().Name(), "version", c.Root().Version)
			return err
		},
	}
}
