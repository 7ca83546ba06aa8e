package versions_test

import (
	"os"
	"os/exec"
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
