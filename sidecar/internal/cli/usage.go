package cli

import (
	"github.com/spf13/cobra"

	"github.com/forgeyard/concurrency/shared/text/cmdline"
)

// Annotations for the help of a command.
const (
	GroupAnnotation = cmdline.GroupAnnotation
	EndAnnotation   = cmdline.EndAnnotation
)

// NewParentCommand returns a command that only has subcommands. An unknown one exits with ExitUsage.
func NewParentCommand(name, short string) *cobra.Command {
	c := cmdline.NewParentCommand(name, short)
	run := c.RunE
	c.RunE = func(c *cobra.Command, args []string) error {
		if err := run(c, args); err != nil {
			return &ExitError{Code: ExitUsage, Text: err.Error()}
		}
		return nil
	}
	return c
}
