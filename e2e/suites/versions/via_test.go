package versions_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/internal/fixture"
	"github.com/forgeyard/concurrency/e2e/internal/shortdir"
)

// Peer 0.7: its sidecar would not wait for a remote command, and its command cannot serve one.
func TestVia_IsRefusedWithWhatToUpgrade(t *testing.T) {
	t.Parallel()
	old, new := buildVersions(t, previousRelease(t))
	for name, c := range map[string]struct {
		server   version
		exitCode int
		says     string
	}{
		"sidecar": {server: new, exitCode: exitRefused, says: "is too old for --via"},
		"command": {server: old, exitCode: 116, says: "Install forgeyard 0.8 or later there"},
	} {
		t.Run(name, func(t *testing.T) {
			dir := shortdir.NewForLogs(t)
			a := startDev(t, new, dir)
			p := &pair{user: user{t: t, command: new, authority: a}, url: "http://127.0.0.1:1", nodes: old.newStack(t, dir, a), name: name}
			node := p.enrollNode("a")
			ssh := "#!/bin/sh\nFORGEYARD_SOCKET=" + node.Socket + " exec " + c.server.newStack(t, dir, a).Forgeyard() + " via-serve\n"
			require.NoError(t, os.WriteFile(filepath.Join(dir, "ssh"), []byte(ssh), 0o755))

			job := exec.Command(new.newStack(t, dir, a).Forgeyard(), "run", "--via", "gate", "--scope", prod, "--", "touch", dir+"/started")
			job.Env = []string{"PATH=" + dir + ":" + os.Getenv("PATH")}
			code, said := fixture.Run(job)

			require.Equal(t, c.exitCode, code, said)
			require.Contains(t, said, c.says)
			require.NoFileExists(t, dir+"/started")
		})
	}
}
