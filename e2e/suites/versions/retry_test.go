package versions_test

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/e2e/internal/fixture"
)

// Both releases name a step in the same way, and each sidecar reads the attempts that the other one has stored.
func TestRetry_IsRefusedInEachMixOfVersions(t *testing.T) {
	t.Parallel()
	m := &machine{t: t, Stack: fixture.New(t)}
	m.old, m.new = buildVersions(t, previousRelease(t))
	m.Bin = filepath.Join(m.Dir, "bin")
	require.NoError(t, os.Mkdir(m.Bin, 0o700))
	m.installProgram("forgeyard-authority", m.new)
	m.installProgram("forgeyard-sidecar", m.new)
	u := user{t: t, command: m.new, authority: m.StartDevAuthority("")}
	node := m.StartSidecar(cluster.SidecarConfig{Node: "a", Session: cluster.LongSession()})

	// The job reads a program and a script for each attempt.
	const attempts = `while read -r program script; do
		"$program" sidecar status --wait 1m >/dev/null
		DO=$script "$program" run --scope ` + prod + ` -- sh -c 'eval "$DO"' && echo code 0 || echo code $?
	done`
	job := u.startJob(node, prod, attempts, "--wait", "1m")
	attempt := func(command version, script string) string {
		job.goesOn(command.forgeyard() + " " + script)
		return job.waitForLine("code")
	}
	restartAs := func(v version) {
		m.installProgram("forgeyard-sidecar", v)
		require.NoError(t, stopSidecar(node))
		require.NoError(t, node.Restart(t.Context()))
	}
	require.Equal(t, "137", attempt(m.new, "kill -9 $$"))
	require.Equal(t, "118", attempt(m.new, "true"))
	require.Equal(t, "118", attempt(m.old, "true"))

	restartAs(m.old)
	require.Equal(t, "118", attempt(m.new, "true"))
	restartAs(m.new)
	require.Equal(t, "118", attempt(m.new, "true"))
}
