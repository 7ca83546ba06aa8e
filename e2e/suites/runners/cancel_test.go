package runners_test

import (
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
)

const oneUnknown = " was cancelled during the connection to echo, so that work may still be running (lease "

func TestACancelOnGitLabMakesOpenConnectionsUnknown(t *testing.T) {
	t.Parallel()
	s := newSiteWithProviders(t)
	own := keys{
		"script":       functions + "wait; talk v41; await",
		"after_script": beforeRelease("unset CI_JOB_STATUS"), // so that only the noted time counts
	}
	for status, end := range map[string]func(*job){
		"success":  finishWith(0),
		"canceled": signalRunner(cancelJob),
	} {
		t.Run(status, func(t *testing.T) {
			j := s.newJob(t).startHiddenJob(plainShell, inputs{"scope": "acme/environment:" + status}, own)

			end(j.awaitLog("v41 is echoed"))

			require.Equal(t, status, j.awaitStatus())
			require.Contains(t, j.readLog(), "is released")
			require.Equal(t, status == "canceled", strings.Contains(j.readLog(), oneUnknown))
			leftovers, err := filepath.Glob(j.path("repo/.forgeyard*"))
			require.NoError(t, err)
			require.Empty(t, leftovers)
		})
	}
}

// The command has the connection, and outlives the shell of its step.
func TestACancelOnGitHubMakesOpenConnectionsUnknown(t *testing.T) {
	t.Parallel()
	s := newSiteWithProviders(t)
	const step = functions + `trap 'exit 130' INT; talk v41; await >/dev/null 2>&1 & echo it waits; wait`
	for name, end := range map[string]func(*job){
		"success": func(j *job) { j.finishWork(0) },
		"cancel":  func(j *job) { j.signal(syscall.SIGINT) },
	} {
		t.Run(name, func(t *testing.T) {
			j := s.newJob(t).startWorker([]inputs{{"scope": "acme/environment:" + name}}, step).awaitLog("it waits")
			end(j)
			j.awaitExit()
			require.Contains(t, j.readLog(), "is released")
			require.Equal(t, name == "cancel", strings.Contains(j.readLog(), oneUnknown))
		})
	}
}

func TestPythonMakesOpenConnectionsUnknownAfterACancel(t *testing.T) {
	t.Parallel()
	j := newSiteWithProviders(t).newJob(t)
	j.env = append(j.env, "PYTHONPATH="+absolutePath(t, "sidecar/client/python"))
	require.True(t, j.start(findProgram(t, "python3"), "-B", "-c", `import forgeyard, socket
with forgeyard.hold("acme/environment:prod") as h, socket.create_connection(h.addresses["echo"].split(":")) as c:
    c.sendall(b"v41\n")
    c.recv(100)
    h.note_cancel()`).awaitExit())
	require.Contains(t, j.readLog(), oneUnknown)
}
