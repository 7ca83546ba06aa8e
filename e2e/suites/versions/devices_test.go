package versions_test

import (
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/internal/fixture"
	"github.com/forgeyard/concurrency/e2e/internal/shortdir"
)

// Peer 0.7: neither its sidecar nor its authority lists devices for a job.
func TestDevices_SaysOnARunnerWhatToUpgrade(t *testing.T) {
	t.Parallel()
	old, new := buildVersions(t, previousRelease(t))
	for name, c := range map[string]struct {
		authority, sidecar version
		want               string
	}{
		"authority": {authority: old, sidecar: new, want: "how to list devices for a sidecar; upgrade the authority"},
		"sidecar":   {authority: new, sidecar: old, want: "sidecar at .* is too old for this command: upgrade it"},
	} {
		t.Run(name, func(t *testing.T) {
			dir := shortdir.NewForLogs(t)
			a := startDev(t, c.authority, dir)
			p := &pair{
				user:  user{t: t, command: new, authority: a},
				url:   "http://127.0.0.1:1", // nothing is sent there
				nodes: c.sidecar.newStack(t, dir, a),
				name:  name,
			}
			cmd := exec.CommandContext(t.Context(), filepath.Join(new.bin, "forgeyard"), "devices")
			cmd.Env = []string{"FORGEYARD_SOCKET=" + p.enrollNode("a").Socket}
			code, out := fixture.Run(cmd)
			require.NotZero(t, code)
			require.Regexp(t, c.want, out)
		})
	}
}
