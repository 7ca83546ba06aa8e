package versions_test

import (
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/e2e/internal/shortdir"
	"github.com/forgeyard/concurrency/shared/testkit/exectest"
)

// A confined job gets its lease from the new sidecar. That is restarted twice, and the job is then ended:
// by a cancel, or by a crash of the machine.
func TestProof_NeedsBothNewProgramsOrARelease(t *testing.T) {
	t.Parallel()
	exectest.NeedRoot(t, "another boot id")
	const exitBlocked = 118
	old, current := buildVersions(t, previousRelease(t))
	for _, tt := range []struct {
		name             string
		command, between version // the latter is the sidecar after the first restart
		usesEngine       bool    // beside that sidecar
		crashes          bool
		nextExit         int
	}{
		{"new programs", current, current, false, true, 0},
		{"new programs and an engine", current, current, true, true, exitBlocked},
		{"the old sidecar and an engine", current, old, true, true, exitBlocked},
		{"the old command with a release", old, current, false, false, 0},
		{"the old command and an engine", old, current, true, true, exitBlocked},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			dir := shortdir.New(t)
			authority := current.newStack(t, dir, nil).StartDevAuthority("")
			m := &machine{t: t, Stack: current.newStack(t, dir, authority)}
			m.Bin = filepath.Join(dir, "bin")
			require.NoError(t, os.Mkdir(m.Bin, 0o700))
			m.installProgram("forgeyard-sidecar", current)
			node := m.StartSidecar(cluster.SidecarConfig{
				Node:      "runner",
				Session:   steadySession(),
				Providers: []cluster.Provider{{Name: "plans", URL: "http://127.0.0.1:1"}},
			})
			restartAs := func(v version) {
				require.NoError(t, stopWhole(node))
				m.installProgram("forgeyard-sidecar", v)
				require.NoError(t, node.Restart(t.Context()))
			}
			engine := serveEngine(t, dir)
			script := `echo started; read -r command; $command; echo idle; exec sleep 600`
			u := user{t: t, command: tt.command, authority: authority}
			j := u.startJobWithEnv([]string{"DOCKER_HOST=unix://" + engine}, node, prod, script, "--confine", "--wait", "1m")
			j.waitForLine("started")

			restartAs(tt.between)
			if tt.usesEngine {
				j.goesOn("curl -fsS --unix-socket " + engine + " http://engine/")
			} else {
				j.goesOn("true")
			}
			j.waitForLine("idle")
			restartAs(current)
			if tt.crashes {
				require.NoError(t, node.Kill())
				require.NoError(t, j.cmd.Process.Kill())
				j.wait()
				m.installSidecarOfAnotherBoot(current)
				require.NoError(t, node.Restart(t.Context()))
			} else {
				require.NoError(t, j.cmd.Process.Signal(syscall.SIGTERM))
				j.wait()
			}

			u.command = current
			u.startJob(node, prod, "true", "--lock-only", "--wait", "2m").requireExit(tt.nextExit)
		})
	}
}

// installSidecarOfAnotherBoot installs a sidecar that finds another boot id.
func (m *machine) installSidecarOfAnotherBoot(v version) {
	const script = `#!/bin/sh -e
cat /proc/sys/kernel/random/uuid >"$0.boot"
exec unshare --mount sh -ec 'mount --bind "$0" /proc/sys/kernel/random/boot_id; exec "$@"' "$0.boot" %q "$@"
`
	program := filepath.Join(m.Bin, "forgeyard-sidecar")
	require.NoError(m.t, os.Remove(program))
	require.NoError(m.t, os.WriteFile(program, fmt.Appendf(nil, script, filepath.Join(v.bin, "forgeyard-sidecar")), 0o700))
}

// serveEngine returns the socket of a container engine that accepts each request.
func serveEngine(t *testing.T, dir string) string {
	path := filepath.Join(dir, "engine.sock")
	l, err := net.Listen("unix", path)
	require.NoError(t, err)
	t.Cleanup(func() { l.Close() })
	go func() { _ = http.Serve(l, http.HandlerFunc(func(http.ResponseWriter, *http.Request) {})) }() // it ends with l
	return path
}
