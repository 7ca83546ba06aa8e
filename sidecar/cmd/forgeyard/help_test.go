package main

import (
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/sidecar/cmd/forgeyard/internal/cli"
)

func TestNoHelpShowsAnEmptyListAsADefault(t *testing.T) {
	t.Parallel()
	var all strings.Builder
	var walk func(c *cobra.Command)
	walk = func(c *cobra.Command) {
		args := append(strings.Fields(c.CommandPath())[1:], "--help")
		require.NoError(t, execute(t.Context(), args, cli.Process{Out: &all}))
		for _, sub := range c.Commands() {
			if sub.IsAvailableCommand() {
				walk(sub)
			}
		}
	}
	walk(newRoot(&cli.App{}))
	require.Contains(t, all.String(), "--tenant strings")
	require.NotContains(t, all.String(), "[])")
}

func TestOnlyAnUnknownFlagGetsTheHintAboutTheCommand(t *testing.T) {
	t.Parallel()
	const hint = "flags of the command itself"
	for _, wrapper := range []string{"run", "once", "effect"} {
		require.ErrorContains(t, execute(t.Context(), []string{wrapper, "--all", "ls"}, cli.Process{}), hint)
	}
	err := execute(t.Context(), []string{"run", "--scope", prod, "--wait", "5", "ls"}, cli.Process{})
	require.ErrorContains(t, err, "must be a duration with a unit")
	require.NotContains(t, err.Error(), hint)
}
