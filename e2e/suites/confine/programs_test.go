package confine_test

import (
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
)

// Each program holds the scope in its first argument, and then creates the file in the second one.
const (
	pythonHolder = `import forgeyard, signal, sys
with forgeyard.hold(sys.argv[1]):
    open(sys.argv[2], "w").close()
    signal.pause()`
	httpHolder = `curl -sSf --unix-socket ` + sidecarSocket + ` http://sidecar/v1/acquire -d "{\"scope\": \"$1\", \"pid\": $$$MORE}"
touch "$2"
exec sleep infinity`
)

func TestKilledProgram_BlocksItsScopeUnlessItIsAController(t *testing.T) {
	m := enterMachineWithoutProviders(t, nil)
	if m == nil {
		return
	}
	out, err := exec.Command("go", "build", "-o", "/srv/holder", "./testdata/holder").CombinedOutput()
	require.NoError(t, err, "%s", out)
	m.run("install", "-m", "644", "../../../sidecar/client/python/forgeyard.py", "/srv")

	for _, c := range []struct {
		name    string
		command []string
		next    int
	}{
		{"Go", []string{"/srv/holder"}, exitBlocked},
		{"Python", []string{"PYTHONPATH=/srv", "python3", "-c", pythonHolder}, exitBlocked},
		{"HTTP", []string{"sh", "-ec", httpHolder, "sh"}, exitBlocked},
		{"a controller", []string{`MORE=, "holder": {"kind": "controller", "id": "shop"}`, "sh", "-ec", httpHolder, "sh"}, 0},
	} {
		t.Run(c.name, func(t *testing.T) {
			j := m.newJob(t)
			scope := string(usualPolicy) + j.name
			j.Process = j.start(cluster.Command{Name: j.name, Path: "env", Args: append(c.command, scope, filepath.Join(j.folder, "holds"))})
			j.awaitFile("holds")
			require.False(t, j.hasEnded(), j.Tail())
			require.NoError(t, j.Kill())
			j.requireNextJobExits(scope, c.next)
		})
	}
}
