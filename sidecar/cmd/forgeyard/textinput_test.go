package main

import (
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/sidecar/internal/cli"
)

func TestAPastedCommandMeansTheSameAsATypedOne(t *testing.T) {
	t.Parallel()
	config := serveAuthority(t)
	for plain, pasted := range map[string][]string{
		"reserve acme/device:board-1 --from 2030-12-24T17:00:00Z --until 2030-12-25T11:00:00Z --units 10 -o json": {
			"reserve", " “acme/device:board–1”,", "–from", "24 Dec 2030 6pm CET", "—until=12/25/2030 noon Europe/Berlin", "--units", "010", "–o", "JSON",
		},
		"reservations renew 01JF8Z6M0000000000000000R4 --until 2030-12-24": {"reservations", "renew", "01jf8z6m0000000000000000r4.", "--until", "Tue, Dec 24, 2030."},
	} {
		code, want, errOut := forgeyard(t, append([]string{"concurrency", "--config", config}, strings.Fields(plain)...)...)
		require.Zero(t, code, errOut)
		code, got, errOut := forgeyard(t, append([]string{"concurrency", "--config", config}, pasted...)...)
		require.Zero(t, code, errOut)
		require.Equal(t, want, got)
	}
}

func TestAFullStopThatMakesAnotherScopeIsPointedOut(t *testing.T) {
	t.Parallel()
	code, out, errOut := forgeyard(t, "concurrency", "--config", serveAuthority(t), "freeze", prod+".", "--until", "2030-12-24", "--reason", "x")
	require.Zero(t, code, errOut)
	require.Contains(t, out, prod+". ")
	require.Contains(t, errOut, `note: "`+prod+`." is not the same as "`+prod+`"`)
}

func TestAValueThatTheShellHasSplitIsRefused(t *testing.T) {
	t.Parallel()
	for want, args := range map[string][]string{
		`received 2: ["acme/*" "18:00"]. A value with spaces needs quotes`: {"freeze", "acme/*", "--until", "friday", "18:00", "--reason", "x"},
		"“no deployments”: the shell has split these words":                {"freeze", "acme/*", "--until", "friday", "--reason", "“no", "deployments”"},
		"must be a duration with a unit, such as 2s, 2m or 2h":             {"reserve", prod, "--for", "2", "hours"},
	} {
		require.ErrorContains(t, runCLI(t.Context(), append([]string{"concurrency"}, args...), cli.Process{}), want)
	}
}

// A command that does not say how many arguments it takes would drop them.
func TestEveryCommandCountsItsArguments(t *testing.T) {
	t.Parallel()
	var walk func(c *cobra.Command)
	walk = func(c *cobra.Command) {
		if c.Runnable() && !c.DisableFlagParsing && c.Annotations[cli.WrapperAnnotation] == "" {
			require.NotNil(t, c.Args, c.CommandPath())
		}
		for _, sub := range c.Commands() {
			walk(sub)
		}
	}
	walk(newRootCommand(&cli.App{}))
}
