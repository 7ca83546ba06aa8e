package main

import (
	"bytes"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/sidecar/internal/cli"
)

func group(t *testing.T, args ...string) (string, error) {
	t.Helper()
	var out bytes.Buffer
	err := runCLI(t.Context(), append([]string{"concurrency", "group", "acme"}, args...), cli.Process{Out: &out, Err: &out})
	return out.String(), err
}

func TestGroupPrintsOneScopeForOneSubject(t *testing.T) {
	t.Parallel()
	out, err := group(t, "branch=refs/heads/main", "Project=Shop")
	require.NoError(t, err)
	require.Equal(t, "acme/workflow-group:project:shop+branch:main\n", out)
}

func TestGroupDoesNotRepeatWhatItRefuses(t *testing.T) {
	t.Parallel()
	for want, arg := range map[string]string{
		"argument 3: must read type=value": "hunter2",
		"branch: is given twice":           "branch=hunter2",
		"password: the value looks like":   "password=hunter2",
	} {
		_, err := group(t, "branch=main", arg)
		require.ErrorContains(t, err, want)
		require.NotContains(t, err.Error(), "hunter2")
		require.Equal(t, cli.ExitUsage, err.(*cli.ExitError).Code)
	}
}
