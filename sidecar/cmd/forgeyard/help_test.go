package main

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/sidecar/internal/cli"
)

func TestOnlyAnUnknownFlagGetsTheHintAboutTheCommand(t *testing.T) {
	t.Parallel()
	const hint = "flags of the command itself"
	for _, wrapper := range []string{"run", "once", "effect"} {
		require.ErrorContains(t, runCLI(t.Context(), []string{wrapper, "--all", "ls"}, cli.Process{}), hint)
	}
	err := runCLI(t.Context(), []string{"run", "--scope", prod, "--wait", "5", "ls"}, cli.Process{})
	require.ErrorContains(t, err, "must be a duration with a unit")
	require.NotContains(t, err.Error(), hint)
}

func TestAWrongGuessNamesTheRightWord(t *testing.T) {
	t.Parallel()
	for want, args := range map[string][]string{
		"write --scope":           {"run", "-scope", prod, "--", "true"},
		"write --confine":         {"run", "-confine", "--scope", prod, "--", "true"},
		"write --output":          {"leases", "-output=json"},
		"forgeyard force-release": {"release", prod},
	} {
		err := runCLI(t.Context(), args, cli.Process{})
		require.ErrorContains(t, err, want)
		require.Equal(t, cli.ExitUsage, cli.CodeOf(err), want)
	}
}
