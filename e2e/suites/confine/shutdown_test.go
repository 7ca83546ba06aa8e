package confine_test

import (
	"fmt"
	"os"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
)

const (
	releaseFiles = "/var/lib/forgeyard-sidecar/releases"
	sidecarGone  = "/run/sidecar-is-gone"
)

// TestShutdown stops the sidecar and its jobs at once. Their commands end when the sidecar is gone.
// Under any other policy than that of a service, the cancel alone would block each scope.
func TestShutdown(t *testing.T) {
	m := enterMachine(t, []string{"unshare"})
	if m == nil {
		return
	}
	m.run("install", "testdata/endings.sh", "/srv/scripts/")
	const run = `forgeyard run --confine --scope $SCOPE --wait 2m -- `
	const withoutDataDir = `unshare --mount sh -ec 'mount -t tmpfs none /var/lib/forgeyard-sidecar; exec "$@"' sh `
	rows := []ending{
		{name: "local work", leaves: open, command: run, script: `work_locally`},
		{name: "a container", leaves: open, command: withoutDataDir + run, script: `work_locally`},
		{name: "a nested run", leaves: open, command: run + run, script: `work_locally`},
		{name: "ssh", leaves: blocked, command: run, script: `ssh web1 "$LONG_COMMAND"`},
		{name: "a command that is killed", leaves: blocked, command: run, script: `trap 'await_shutdown; kill -9 $$' TERM; work_locally`},
	}
	jobs := make([]*job, len(rows))
	for i, row := range rows {
		jobs[i] = m.startUntilShutdown(row)
	}

	require.NoError(t, m.sidecar.Signal(syscall.SIGTERM))
	for _, j := range jobs {
		require.NoError(t, j.Signal(syscall.SIGTERM))
	}
	<-m.sidecar.Gone()
	m.run("touch", sidecarGone)
	for _, j := range jobs {
		j.waitUntil("the job has ended", j.hasEnded)
	}
	m.run("sh", "-ec", "cat /proc/sys/kernel/random/uuid >/run/boot-id; mount --bind /run/boot-id /proc/sys/kernel/random/boot_id")
	m.startSidecar()

	for i, row := range rows {
		scope := string(servicePolicy) + jobs[i].name
		if row.leaves == open {
			m.run("forgeyard", "run", "--scope", scope, "--wait", "2m", "--patient", "--", "true")
		} else {
			jobs[i].requireNextJobExits(scope, exitBlocked)
		}
	}
	m.waitUntil("only the file of the lost hold is left, which the sidecar remembers", func() bool {
		files, err := os.ReadDir(releaseFiles)
		return err == nil && len(files) == 1
	})
}

// startUntilShutdown returns when the work of the job has started.
func (m *machine) startUntilShutdown(row ending) *job {
	j := m.newJob(m.t)
	const prelude = `cd %s; . /srv/scripts/endings.sh
		await_shutdown() { until [ -e %s ]; do sleep 0.1; done; }
		trap 'await_shutdown; exit 143' TERM; `
	script := fmt.Sprintf(prelude, j.folder, sidecarGone) + row.script
	j.startCommand(row.command+`bash -c "$JOB"`, "SCOPE="+string(servicePolicy)+j.name, "JOB="+script, fmt.Sprint("TEST_PID=", os.Getpid()))
	j.awaitFile("started")
	return j
}
