package devices_test

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
)

func TestMisspeltDevice_IsRefused(t *testing.T) {
	t.Parallel()
	const typo, hint = "acme/device:rack1", "did you mean acme/device:rack-1?"
	l := startLab(t, cluster.Serving{}, phoneEntry(1))
	node := l.startNode(cluster.SidecarConfig{Node: "lab-1"})
	require.Contains(t, l.runForgeyard(node, 117, "run", "--scope", typo, "--wait", "2m", "--", "true"), hint)
	require.Contains(t, l.runForgeyard(node, 117, "acquire", "--scope", typo, "--lineage", "q", "--for", "5m"), hint)
}

func TestValidScopeOutsideTheInventory_GetsAWarningAndNoHook(t *testing.T) {
	t.Parallel()
	const name, hint = "acme/device:meter", "acme/device:meter is not reset"
	l := startLab(t, cluster.Serving{Policy: map[string]any{"version": 1, "scopes": []string{name}}}, phoneEntry(1))
	node := l.startNode(cluster.SidecarConfig{Node: "lab-1"})
	require.NoError(t, os.WriteFile(filepath.Join(l.Dir, "broken-"), nil, 0o600), "a hook without labels would quarantine the name")
	require.Contains(t, l.runForgeyard(node, 0, "run", "--scope", name, "--", "true"), hint)
	require.Contains(t, l.runForgeyard(node, 0, "run", "--scope", name, "--wait", "2m", "--lineage", "p", "--keep-for", "5m", "--", "true"), hint)
	require.Contains(t, l.runForgeyard(node, 0, "run", "--scope", name, "--wait", "2m", "--lineage", "p", "--", "true"), hint)
	require.Contains(t, l.runForgeyard(node, 0, "acquire", "--scope", name, "--wait", "2m", "--lineage", "q", "--for", "5m"), hint)

	require.NoError(t, node.Stop())
	require.NoError(t, node.Restart(t.Context()))
	l.runForgeyard(node, 0, "release", "--lineage", "q")
	require.Contains(t, l.runForgeyard(node, 0, "run", "--scope", name, "--wait", "2m", "--", "true"), hint)
	require.NotContains(t, l.runForgeyard(node, 0, "run", "--scope", "acme/device:rack-1", "--", "true"), "warning")
}
