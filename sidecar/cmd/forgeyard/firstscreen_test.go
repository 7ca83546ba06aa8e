package main

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestHelp_FirstScreenHasExamplesAndCommonFlags(t *testing.T) {
	t.Parallel()
	const screenLines = 24
	for command, wanted := range map[string][]string{
		"run":     {"run --confine", "run --any", "  --scope ", "  --any ", "  --wait ", "  --confine "},
		"acquire": {"eval ", "  --for ", "  --format ", "  --scope ", "  --wait "},
	} {
		before, after, found := strings.Cut(outputOf(t, command, "--help"), "Common flags:")
		require.True(t, found, command)
		flags, _, _ := strings.Cut(after, "\n\n")
		screen := before + flags + "\n"
		require.LessOrEqual(t, strings.Count(screen, "\n"), screenLines, screen)
		for _, text := range wanted {
			require.Contains(t, screen, text, command)
		}
	}
}
