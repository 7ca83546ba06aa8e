package versions_test

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
)

func keepDespiteFailure(flags ...string) []string {
	return slices.Concat([]string{"--wait", "1m", "--lineage", keepingPipeline, "--keep-for", "1h", "--keep-despite-failure"}, flags)
}

func TestKeepDespiteFailure_IsRefusedByAnOldSidecar(t *testing.T) {
	t.Parallel()
	operator, node := startOldNode(t, previousRelease(t))
	code, said := operator.startJob(node, prod, "echo began", keepDespiteFailure()...).wait()
	require.Equal(t, 117, code, said)
	require.Contains(t, said, "upgrade the sidecar")
	require.NotContains(t, said, "began")
}

// The new authority names the maker of each keep in its responses.
func TestKeep_OfAnOldSidecarNamesItsMaker(t *testing.T) {
	t.Parallel()
	operator, node := startOldNode(t, previousRelease(t))
	operator.startJob(node, prod, "true", "--wait", "1m", "--holder", "run:maker", "--lineage", keepingPipeline, "--keep-for", "1h").requireExit(0)
	require.Contains(t, operator.mustRun("leases"), "kept by run:maker")
	said := operator.startJob(node, prod, "true", "--wait", "1s").requireExit(exitBusy)
	require.Contains(t, said, "is kept for the next job of "+keepingPipeline)
}

func TestKeepDespiteFailure_WorksUnderAnOldAuthority(t *testing.T) {
	t.Parallel()
	m := installRelease(t, previousRelease(t), "")
	m.upgradeSidecars()
	user := m.userWith(m.new)
	said := user.startJob(m.nodes[0], prod, "exit 3", keepDespiteFailure("--ordinal", "43")...).requireExit(3)
	require.Contains(t, said, "is kept for the next job of "+keepingPipeline)
	user.startJob(m.nodes[1], prod, "true", "--wait", "1m", "--lineage", keepingPipeline, "--if-kept", "--ordinal", "42").requireExit(0)
}

func TestKeepDespiteFailure_KeepsOnlyASuccessAfterGoingBack(t *testing.T) {
	t.Parallel()
	m := installRelease(t, previousRelease(t), "")
	m.upgradeAllReplicas()
	m.upgradeSidecars()
	const script = "echo began; read code; exit $code"
	user := m.userWith(m.new)
	succeeds := user.startJob(m.nodes[0], prod, script, keepDespiteFailure()...)
	fails := user.startJob(m.nodes[0], prod+"-other", script, keepDespiteFailure()...)
	succeeds.waitForLine("began")
	fails.waitForLine("began")
	m.rollBackSidecars()

	succeeds.goesOn("0")
	require.Contains(t, succeeds.requireExit(0), "is kept for the next job")
	fails.goesOn("3")
	require.Contains(t, fails.requireExit(3), "is not kept")
}
