package mutants_test

import (
	"os"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/e2e/mutants"
)

// TestTheGuardsOfTheTortureSuiteCanBeRemoved finds each text once. The long form builds the
// programs without it, too.
func TestTheGuardsOfTheTortureSuiteCanBeRemoved(t *testing.T) {
	require.Len(t, mutants.Torture(), 7)
	for _, g := range mutants.Torture() {
		t.Run(g.Name, func(t *testing.T) {
			named, err := mutants.Named(g.Name)
			require.NoError(t, err)
			require.Equal(t, g, named)
			overlay, err := g.Overlay(root, t.TempDir())
			require.NoError(t, err)
			if os.Getenv("LONG") != "" {
				require.NoError(t, cluster.Build(t.TempDir(), "-overlay", overlay))
			}
		})
	}
}

func TestAnUnknownGuardIsRefusedWithTheNames(t *testing.T) {
	t.Parallel()
	_, err := mutants.Named("gate")
	require.EqualError(t, err, `guard "gate": must be one of gate-check, cut-pause, lock-delay, drain-wait, unclean-close, epoch-rise, shared-slot`)
}
