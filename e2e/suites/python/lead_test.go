package python_test

import (
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/e2e/internal/poll"
)

func TestLead_StopsReleasesAndBacksOff(t *testing.T) {
	t.Parallel()
	s := startStack(t, "free")
	node := s.startSidecar(cluster.SidecarConfig{Node: "node-a"})
	pytest := s.startPython(node.Socket, "-m", "pytest", "-W", "error", "test_lead.py")
	require.Contains(t, pytest.wait(), "= 5 passed in ")
}

func TestLead_ReplicasOfTheGuideTakeTurns(t *testing.T) {
	t.Parallel()
	s := startStack(t, "free")
	plans := &planServer{}
	node := s.servePlans(plans, "")
	awaitTerm := func(p *program, nth int) (epoch string) {
		t.Helper()
		line := p.waitForLine("INFO:forgeyard:leading")
		require.True(t, poll.Until(waitTimeout, pollInterval, func() bool { return plans.countPasses() == nth }), p.output())
		return regexp.MustCompile(`\d+$`).FindString(line)
	}

	t.Log("the sidecar is down at the start")
	require.NoError(t, node.Kill())
	first := s.startPython(node.Socket, "-c", readExample(t, "leader.py"))
	hasLogged := poll.Until(waitTimeout, pollInterval, func() bool { return strings.Contains(first.output(), "does not respond") })
	require.True(t, hasLogged, first.output())
	require.NoError(t, node.Restart(t.Context()))
	epoch := awaitTerm(first, 1)
	second := s.startPython(node.Socket, "-c", readExample(t, "leader.py"))
	s.awaitQueued(node, 1)

	t.Log("the leader loses its lease")
	s.MustRun("force-release", "acme/custom:shop", "--epoch", epoch, "--reason", "test")
	awaitTerm(second, 2)

	t.Log("the leader gets SIGTERM")
	require.NoError(t, second.Stop())
	require.NoError(t, second.Err(), second.output())
	require.NotContains(t, second.output(), "uncleanly")
	awaitTerm(first, 3)
	require.Contains(t, first.output(), "was lost: revoked")
}
