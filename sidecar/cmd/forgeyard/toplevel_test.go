package main

import (
	"bytes"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/sidecar/internal/cli"
)

func outputOf(t *testing.T, args ...string) string {
	t.Helper()
	var out bytes.Buffer
	require.NoError(t, runCLI(t.Context(), args, cli.Process{Out: &out, Err: &out}))
	return out.String()
}

func TestEveryOperatorCommandWorksWithoutItsPrefix(t *testing.T) {
	t.Parallel()
	prefix, _, err := newRootCommand(&cli.App{}).Find([]string{"concurrency"})
	require.NoError(t, err)
	require.Greater(t, len(prefix.Commands()), 20)
	for _, c := range prefix.Commands() {
		long := outputOf(t, "concurrency", c.Name(), "--help")
		require.Equal(t, strings.ReplaceAll(long, "forgeyard concurrency ", "forgeyard "), outputOf(t, c.Name(), "--help"))
	}
	require.Equal(t, outputOf(t, "concurrency", "group", "acme", "project=shop"), outputOf(t, "group", "acme", "project=shop"))
}

func TestAUsageErrorExitsWith2(t *testing.T) {
	t.Parallel()
	for line, want := range map[string]string{
		"force-release acme/environment:prod":       "--epoch is required: epoch of the lease to end, as forgeyard explain shows it",
		"nodes revoke node-a":                       "--reason is required",
		"explain":                                   "received 0. Usage: forgeyard",
		"explain a b":                               "received 2",
		"leases -o xml":                             "must be table, json or yaml",
		"freeze acme/* --until soon --reason x":     `--until "soon"`,
		"reopen acme/* --seen x --epoch 1":          "belong to one scope",
		"drain acme/device:a --cause other":         "[reason note]",
		"reserve acme/device:a --for 1h --until 2h": "[for until]",
	} {
		for _, prefix := range []string{"", "concurrency "} {
			err := runCLI(t.Context(), strings.Fields(prefix+line), cli.Process{})
			require.ErrorContains(t, err, want, prefix+line)
			require.Equal(t, cli.ExitUsage, cli.CodeOf(err), prefix+line)
		}
	}
}

func TestAnUnknownCommandGetsAHint(t *testing.T) {
	t.Parallel()
	for typed, want := range map[string]string{"lesaes": "leases", "describe": "explain", "unlock": "force-release"} {
		err := runCLI(t.Context(), []string{typed}, cli.Process{})
		require.ErrorContains(t, err, "did you mean "+want)
		require.Equal(t, cli.ExitUsage, cli.CodeOf(err))
	}
}

func TestHelpIsGroupedByTaskAndLinksToTheManual(t *testing.T) {
	t.Parallel()
	require.Regexp(t, `(?s)\nRun jobs:\n.*\n  run .*\nInspect:\n.*\n  leases .*\nManage sites:\n.*\nManual: https://`, outputOf(t, "--help"))
	require.Equal(t, outputOf(t, "--version"), outputOf(t, "version"))
}
