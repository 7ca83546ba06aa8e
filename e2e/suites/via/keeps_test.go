package via_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
)

func TestVia_KeepsAScopeDespiteAFailure(t *testing.T) {
	m := startTeam(t)
	if m == nil {
		return
	}
	l := m.addLaptop(t, cluster.SidecarConfig{Session: cluster.LongSession()})
	const scope = checked + "kept"
	l.runShell(scope, "true", "--ordinal", "8").requireExit(0) // it may run again until a higher one succeeds
	failed := l.runShell(scope, "exit 3", "--lineage", "mine", "--keep-for", "1h", "--keep-despite-failure", "--ordinal", "9")
	require.Contains(t, failed.requireExit(3), "is kept for the next job of mine")
	l.startOnOther("--scope", scope, "--lineage", "mine", "--if-kept", "--ordinal", "8", "--", "true").requireExit(0)
}
