package versions_test

import (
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

// A confined job gets its lease from the new sidecar. That is restarted twice, and the job is then ended.
func TestProof_NeedsBothNewProgramsOrARelease(t *testing.T) {
	t.Parallel()
	exectest.NeedNamespaces(t)
	const exitBlocked = 118
	old, current := buildVersions(t, previousRelease(t))
	for _, tt := range []struct {
		name             string
		command, between version // the latter is the sidecar after the first restart
		usesEngine       bool    // beside that sidecar
		end              syscall.Signal
		nextExit         int
	}{
		{"new programs", current, current, false, syscall.SIGKILL, 0},
		{"new programs and an engine", current, current, true, syscall.SIGKILL, exitBlocked},
		{"the old sidecar and an engine", current, old, true, syscall.SIGKILL, exitBlocked},
		{"the old command with a release", old, current, false, syscall.SIGTERM, 0},
		{"the old command and an engine", old, current, true, syscall.SIGKILL, exitBlocked},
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
			require.NoError(t, j.cmd.Process.Signal(tt.end))
			j.wait()

			u.command = current
			u.startJob(node, prod, "true", "--lock-only", "--wait", "2m").requireExit(tt.nextExit)
		})
	}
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
