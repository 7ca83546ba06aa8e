package delegation_test

import (
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/measure"
	"github.com/forgeyard/concurrency/shared/pgtest"
)

func (s *stack) countDelegations(t *testing.T) int {
	return strings.Count(s.runCommand(t, "leases", "--holder", "delegation", "--limit", "2000"), delegatedPrefix)
}

func TestTheReconcileExample(t *testing.T) {
	s := startStack(t, pgtest.Database(t))
	program := filepath.Join(s.opts.Dir, "reconcile")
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

func TestANodeHasAtMost1000Delegations(t *testing.T) {
	s := startStack(t, "")
	// The first round waits for the authority. If that takes a minute, its first delegations are returned as unused.
	for range 2 {
		for i := range 1020 {
			for range 3 {
				s.a.useScope(t, parseScope(t, strconv.Itoa(i)))
			}
		}
	}
	require.Equal(t, 1000, s.countDelegations(t))
	memory, err := measure.MemoryOf(s.a.PID())
	require.NoError(t, err)
	t.Logf("the sidecar has %.1f MB resident", memory.Resident/1e6)
}
