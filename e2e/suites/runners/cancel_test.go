package runners_test

import (
	"os"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v3"
)

const oneUnknown = " was cancelled during the connection to echo, so that work may still be running (lease "

// readComponent returns the scripts of the GitLab component. gitlab-ci-local runs no after_script after a cancel.
func readComponent(t *testing.T) (before, after string) {
	t.Helper()
	text, err := os.ReadFile(root + "deploy/gitlab/templates/lease.yml")
	require.NoError(t, err)
	_, document, _ := strings.Cut(string(text), "\n---\n")
	var jobs map[string]struct {
		Before []string `yaml:"before_script"`
		After  []string `yaml:"after_script"`
	}
	require.NoError(t, yaml.Unmarshal([]byte(document), &jobs))
	hidden := jobs["$[[ inputs.name ]]"]
	return strings.Join(hidden.Before, "\n"), strings.Join(hidden.After, "\n")
}

func TestACancelOnGitLabMakesOpenConnectionsUnknown(t *testing.T) {
	t.Parallel()
	s := newSiteWithProviders(t)
	before, after := readComponent(t)
	for status, end := range map[string]func(*job){
		"success":  func(j *job) { j.finishWork(0) },
		"canceled": func(j *job) { require.NoError(t, syscall.Kill(-j.cmd.Process.Pid, syscall.SIGTERM)) },
	} {
		t.Run(status, func(t *testing.T) {
			script, last := s.newJob(t), s.newJob(t)
			variables := []string{
				"GITLAB_CI=true", "CI_PROJECT_ID=8", "CI_JOB_ID=" + status, "CI_PROJECT_DIR=" + script.path("repo"),
				"FORGEYARD_JOB_SCOPE=acme/environment:" + status, "FORGEYARD_JOB_WAIT=1h",
			}
			script.env = append(script.env, variables...)
			last.env = append(last.env, variables...) // without CI_JOB_STATUS, so that only the noted time counts
			end(script.start("bash", "-ec", before+functions+"wait; talk v41; await").awaitLog("v41 is echoed"))
			script.awaitExit()
			script.awaitNoProcesses()
			require.True(t, last.start("sh", "-ec", after).awaitExit())
			require.Contains(t, last.readLog(), "is released")
			require.Equal(t, status == "canceled", strings.Contains(last.readLog(), oneUnknown))
			files, err := os.ReadDir(script.path("repo"))
			require.NoError(t, err)
			require.Empty(t, files)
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
