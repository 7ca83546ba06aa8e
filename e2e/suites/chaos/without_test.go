package chaos_test

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/e2e/mutants"
)

// removeGuard builds the programs without the guard that WITHOUT names, and makes the run
// use them. The run is then expected to fail.
func removeGuard(t *testing.T) {
	name := os.Getenv("WITHOUT")
	if name == "" {
		return
	}
	guard, err := mutants.Named(name)
	require.NoError(t, err, "WITHOUT")
	root, err := filepath.Abs("../../..")
	require.NoError(t, err)
	overlay, err := guard.Overlay(root, t.TempDir())
	require.NoError(t, err)
	bin := t.TempDir()
	require.NoError(t, cluster.Build(bin, "-overlay", overlay))
	t.Setenv(cluster.EnvBin, bin)
	t.Logf("the guard %s is removed (%s): this run is expected to fail", guard.Name, guard.Old)
}
