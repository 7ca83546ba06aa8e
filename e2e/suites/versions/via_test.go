package versions_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/e2e/internal/fixture"
	"github.com/forgeyard/concurrency/e2e/internal/shortdir"
)

// The job's command reaches another one by ssh, and that one calls the sidecar of its machine.
func TestVia_WorksInEachMixOfVersions(t *testing.T) {
	t.Parallel()
	old, new := buildVersions(t, previousRelease(t))
	for name, c := range map[string]struct{ job, server, sidecar version }{
		"old-job":     {job: old, server: new, sidecar: new},
		"old-server":  {job: new, server: old, sidecar: old},
		"old-sidecar": {job: new, server: new, sidecar: old},
	} {
		t.Run(name, func(t *testing.T) {
			dir := shortdir.NewForLogs(t)
			a := startDev(t, new, dir)
			node := c.sidecar.newStack(t, dir, a).StartSidecar(cluster.SidecarConfig{Node: "gate", Session: cluster.LongSession()})
			ssh := "#!/bin/sh\nFORGEYARD_SOCKET=" + node.Socket + " exec " + c.server.forgeyard() + " via-serve\n"
			require.NoError(t, os.WriteFile(filepath.Join(dir, "ssh"), []byte(ssh), 0o755))

			job := exec.Command(c.job.forgeyard(), "run", "--via", "gate", "--scope", prod, "--wait", "1m", "--", "touch", dir+"/started")
			job.Env = []string{"PATH=" + dir + ":" + os.Getenv("PATH")}
			code, said := fixture.Run(job)

			require.Zero(t, code, said)
			require.FileExists(t, dir+"/started")
		})
	}
}
