package cli

import (
	"encoding/json"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/shared/text/cmdline"
)

// PrintScope shows a scope that a command has made. As a table it is the bare name, for "$(...)".
func (a *App) PrintScope(s scope.Scope) error {
	if a.Output != TableFormat {
		return a.PrintValue(map[string]string{"scope": s.String()})
	}
	_, err := fmt.Fprintln(a.Out, s)
	return err
}

// NewVersionCommand returns the command `version` of all programs, with the formats of -o.
func (a *App) NewVersionCommand() *cobra.Command {
	cmd := cmdline.NewVersionCommand()
	printLine := cmd.RunE
	cmd.RunE = func(c *cobra.Command, args []string) error {
		if a.Output == TableFormat {
			return printLine(c, args)
		}
		return a.PrintValue(map[string]string{"program": c.Root().Name(), "version": c.Root().Version})
	}
	return cmd
}

// PrintValue shows a value that is no response of the authority, as -o json or -o yaml asks.
func (a *App) PrintValue(value any) error {
	text, err := json.Marshal(value)
	if err != nil {
		return fmt.Errorf("print: %w", err)
	}
	if a.Output == jsonFormat {
		return a.printJSON(text)
	}
	return a.printYAML(text)
}
