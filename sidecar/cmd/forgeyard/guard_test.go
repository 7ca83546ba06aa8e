package main

import (
	"bytes"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/guard/postgres"
	"github.com/forgeyard/concurrency/sidecar/internal/cli"
)

func TestGuardSQLPrintsTheScript(t *testing.T) {
	t.Parallel()
	var out bytes.Buffer
	require.NoError(t, runCLI(t.Context(), []string{"guard", "sql"}, cli.Process{Out: &out, Err: &out}))
	require.Equal(t, postgres.Script(), out.String())
}
