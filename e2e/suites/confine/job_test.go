package confine_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/e2e/internal/poll"
)

const exitBlocked = 118

// job runs in the background, beside others.
type job struct {
	*machine
	*cluster.Process
	t      *testing.T
	name   string
	folder string // the servers can write to it too
}

var jobCount atomic.Int64

// jobFolders has the id of this process, because the processes of all tests can see each other.
func (m *machine) jobFolders() string { return fmt.Sprint("/srv/jobs/", os.Getpid()) }

func (m *machine) newJob(t *testing.T) *job {
	name := fmt.Sprint("job-", jobCount.Add(1))
	j := &job{machine: m, t: t, name: name, folder: filepath.Join(m.jobFolders(), name)}
	require.NoError(t, os.MkdirAll(j.folder, 0o755))
	require.NoError(t, os.Chmod(j.folder, 0o777))
	return j
}

// startCommand takes one command of bash, and its variables as NAME=VALUE.
func (j *job) startCommand(command string, variables ...string) {
	j.Process = j.start(cluster.Command{Name: j.name, Path: "env", Args: append(variables, "bash", "-c", "exec "+command)})
}

func (j *job) waitUntil(what string, done func() bool) {
	j.t.Helper()
	require.True(j.t, poll.Until(waitTimeout, pollInterval, done), "timeout while waiting until %s:\n%s", what, j.Tail())
}

func (j *job) hasEnded() bool {
	select {
	case <-j.Gone():
		return true
	default:
		return false
	}
}

// awaitFile also returns if the job has ended.
func (j *job) awaitFile(name string) {
	j.t.Helper()
	j.waitUntil("the script has made the file "+name, func() bool {
		_, err := os.Stat(filepath.Join(j.folder, name))
		return err == nil || j.hasEnded()
	})
}

// requireNextJobExits needs the job to have ended, or to be dead for the authority.
func (j *job) requireNextJobExits(scope string, code int) {
	j.t.Helper()
	next := j.command("forgeyard", "run", "--scope", scope, "--wait", "1m", "--", "true")
	out, _ := next.CombinedOutput() // the exit code tells
	require.Equal(j.t, code, next.ProcessState.ExitCode(), "the next job on %s: %s\nthis job: %s", scope, out, j.Tail())
}

func (j *job) requireBlockedBy(scope, provider string) {
	j.t.Helper()
	j.requireNextJobExits(scope, exitBlocked)
	namesWrite := func() bool {
		return strings.Contains(j.run("forgeyard", "concurrency", "effects", "--scope", scope, "--state", "unknown", "-o", "json"), `"`+provider+`"`)
	}
	require.True(j.t, poll.Until(waitTimeout/4, 10*pollInterval, namesWrite), "no write to %s is among the unknown outcomes of %s", provider, scope)
}
