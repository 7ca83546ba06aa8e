package delegation_test

import (
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/measure"
	"github.com/forgeyard/concurrency/shared/testkit/pgtest"
)

func (s *stack) countDelegations(t *testing.T) int {
	return strings.Count(s.runCommand("leases", "--holder", "delegation", "--limit", "2000"), delegatedPrefix)
}

func TestTheReconcileExample(t *testing.T) {
	s := startStack(t, pgtest.Database(t))
	program := filepath.Join(s.Dir, "reconcile")
	out, err := exec.CommandContext(t.Context(), "go", "build", "-o", program, "../../../docs/examples/reconcile").CombinedOutput()
	require.NoError(t, err, "%s", out)
	for _, prefix := range []string{"", "acme/custom:plain-", delegatedPrefix} {
		cmd := exec.CommandContext(t.Context(), program, "-prefix", prefix)
		cmd.Env = []string{"FORGEYARD_SOCKET=" + s.a.Socket}
		out, err := cmd.CombinedOutput()
		require.NoError(t, err, "%s", out)
		t.Logf("-prefix %q:\n%s", prefix, out)
	}
	require.InDelta(t, 200, s.countDelegations(t), 5, "a pause of the machine converts the use that it meets")
}

// On a slow machine, some delegations go back as unused before the end. Package node tests the limit with a manual clock.
func TestTheMemoryOfManyDelegations(t *testing.T) {
	const idleTimeout = time.Minute // This is the key delegate of the policy.
	s := startStack(t, "")
	start := time.Now()
	for i := range 1020 {
		for range 3 {
			s.a.useScope(t, parseScope(t, strconv.Itoa(i)))
		}
	}
	delegations := s.countDelegations(t)
	require.Positive(t, delegations)
	require.LessOrEqual(t, delegations, 1000)
	if time.Since(start) < idleTimeout {
		require.Equal(t, 1000, delegations)
	}
	memory, err := measure.MemoryOf(s.a.PID())
	require.NoError(t, err)
	t.Logf("with %d delegations, the sidecar has %.1f MB resident", delegations, memory.Resident/1e6)
}
