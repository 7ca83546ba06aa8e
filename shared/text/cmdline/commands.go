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
		RunE:                       showHelpOfParent,
	}
}

func showHelpOfParent(c *cobra.Command, args []string) error {
	if len(args) == 0 {
		return c.Help()
	}
	return newUnknownCommandError(c, args[0])
}

// checkBuiltInCommands makes help and completion reject an unknown word, for which cobra exits with 0.
func checkBuiltInCommands(root *cobra.Command) {
	root.InitDefaultHelpCmd()
	root.InitDefaultCompletionCmd()
	for _, c := range root.Commands() {
		switch c.Name() {
		case "help":
			c.Args = checkHelpTopic
		case "completion":
			c.Args = cobra.ArbitraryArgs
			c.RunE = showHelpOfParent
		}
	}
}

func checkHelpTopic(help *cobra.Command, words []string) error {
	found, rest, err := help.Root().Find(words)
	if err == nil && len(rest) > 0 && found.HasSubCommands() {
		return newUnknownCommandError(found, rest[0])
	}
	return err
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
