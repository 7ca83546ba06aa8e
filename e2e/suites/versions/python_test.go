package versions_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/e2e/internal/shortdir"
)

func findPython(t *testing.T) string {
	t.Helper()
	python, err := exec.LookPath("python3")
	if err != nil && os.Getenv("CI") == "" {
		t.Skip("python3 is missing: `make deps` installs it")
	}
	require.NoError(t, err)
	return python
}

// pythonCommand runs a statement under a hold, with the client of this tree.
func pythonCommand(t *testing.T, node *cluster.Sidecar, scope, statement string) *exec.Cmd {
	t.Helper()
	program := "import forgeyard, sys\nwith forgeyard.hold(sys.argv[1]): " + statement
	cmd := exec.CommandContext(t.Context(), findPython(t), "-B", "-c", program, scope)
	cmd.Env = append(os.Environ(), "PYTHONPATH="+root+"/sidecar/client/python", "FORGEYARD_SOCKET="+node.Socket)
	return cmd
}

// startOldNode starts the sidecar of a release at an authority of this tree. The user has the new command.
func startOldNode(t *testing.T, from release) (user, *cluster.Sidecar) {
	t.Helper()
	old, new := buildVersions(t, from)
	dir := shortdir.NewForLogs(t)
	operator := user{t: t, command: new, authority: startDev(t, new, dir)}
	config := cluster.SidecarConfig{Node: "old", Session: cluster.LongSession()}
	node := old.newStack(t, dir, operator.authority).StartSidecar(config)
	return operator, node
}

func TestPythonClient_ReleasesAtAnOldSidecarHoweverItsBlockEnds(t *testing.T) {
	t.Parallel()
	operator, node := startOldNode(t, previousRelease(t))
	for name, c := range map[string]struct {
		statement string
		code      int
	}{
		"success":   {"pass", 0},
		"exit":      {"sys.exit(3)", 3},
		"exception": {"raise KeyError", 1},
	} {
		scope := "acme/environment:" + name
		cmd := pythonCommand(t, node, scope, c.statement)
		out, _ := cmd.CombinedOutput() // the code counts
		require.Equal(t, c.code, cmd.ProcessState.ExitCode(), "%s", out)
		require.NotRegexp(t, `forgeyard\.\w+Error`, string(out), "the client has raised an error of its own")
		ended := operator.mustRun("leases", "--ended", "--scope", scope, "-o", "json")
		require.Regexp(t, `"end_?[rR]eason": *"released"`, ended, name)
	}
}

// loseUnnoticed loses a hold while the module reads no event, so that only its release can tell.
const loseUnnoticed = `
import forgeyard, subprocess, sys, time
try:
    with forgeyard.hold(sys.argv[1], wait=60) as held:
        acquisition = held._acquisition
        acquisition._changed.acquire()
        force = [sys.argv[2], "force-release", held.scope, "--epoch", str(held.epoch), "--reason", "it hangs"]
        subprocess.run(force, check=True, capture_output=True)
        while acquisition._sidecar.read_hold(acquisition._event["hold_key"], 60)["state"] != "lost":
            time.sleep(0.05)
except forgeyard.LostError as error:
    print("LostError", error.reason)
`

// releaseLostHold returns what loseUnnoticed prints with the module in a folder.
func releaseLostHold(t *testing.T, operator user, node *cluster.Sidecar, module string) string {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), findPython(t), "-B", "-c", loseUnnoticed, "acme/environment:prod", operator.command.forgeyard())
	cmd.Env = append(os.Environ(), "PYTHONPATH="+module, "FORGEYARD_SOCKET="+node.Socket, "FORGEYARD_CONFIG="+operator.authority.OperatorConfig)
	out, err := cmd.CombinedOutput()
	require.NoError(t, err, "%s", out)
	return string(out)
}

func TestPythonClient_ReadsALossFromTheReleaseAtAnOldSidecar(t *testing.T) {
	t.Parallel()
	operator, node := startOldNode(t, previousRelease(t))
	require.Equal(t, "LostError revoked\n", releaseLostHold(t, operator, node, root+"/sidecar/client/python"))
}

func TestPythonClient_ReadsALossFromTheReleaseAtANewSidecar(t *testing.T) {
	t.Parallel()
	from := previousRelease(t)
	_, new := buildVersions(t, from)
	dir := shortdir.NewForLogs(t)
	operator := user{t: t, command: new, authority: startDev(t, new, dir)}
	node := new.newStack(t, dir, operator.authority).StartSidecar(cluster.SidecarConfig{Node: "new", Session: cluster.LongSession()})
	require.Equal(t, "LostError revoked\n", releaseLostHold(t, operator, node, root+"/sidecar/client/python"))

	source, err := exec.Command("git", "-C", root, "show", from.commit+":sidecar/client/python/forgeyard.py").Output()
	require.NoError(t, err)
	oldModule := t.TempDir()
	require.NoError(t, os.WriteFile(filepath.Join(oldModule, "forgeyard.py"), source, 0o600))
	require.Contains(t, releaseLostHold(t, operator, node, oldModule), "LostError")
}
