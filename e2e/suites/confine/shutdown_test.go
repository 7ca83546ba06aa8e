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
		{name: "a command that is killed", leaves: blocked, command: run, script: `trap 'await_shutdown; kill -9 $$' TERM; ssh web1 true; work_locally`},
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
	m.changeBootID()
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

// Each job is under the default policy, and has no connection open when it ends.
func TestIdleJob_BlocksNothingAfterARestartOrAReboot(t *testing.T) {
	m := enterMachine(t, nil)
	if m == nil {
		return
	}
	m.run("install", "testdata/endings.sh", "/srv/scripts/")
	stopSidecar := func(s syscall.Signal) {
		require.NoError(m.t, m.sidecar.Signal(s))
		<-m.sidecar.Gone()
	}
	for _, tt := range []struct {
		name string
		play func(endJobs func(syscall.Signal))
	}{
		{"a restart before a cancel", func(endJobs func(syscall.Signal)) {
			stopSidecar(syscall.SIGTERM)
			m.startSidecar()
			endJobs(syscall.SIGTERM)
		}},
		{"a shutdown", func(endJobs func(syscall.Signal)) {
			stopSidecar(syscall.SIGTERM)
			endJobs(syscall.SIGTERM)
			m.startSidecar()
		}},
		{"a reboot", func(endJobs func(syscall.Signal)) {
			stopSidecar(syscall.SIGTERM)
			endJobs(syscall.SIGTERM)
			m.changeBootID()
			m.startSidecar()
		}},
		{"a reboot after a crash", func(endJobs func(syscall.Signal)) {
			stopSidecar(syscall.SIGKILL)
			endJobs(syscall.SIGKILL)
			m.changeBootID()
			m.startSidecar()
		}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			idle := m.startWorkingJob(t, `curl -fsS api/read`)
			writer := m.startWorkingJob(t, `curl -fsS -d v41 api/deploy`)
			tt.play(func(s syscall.Signal) {
				require.NoError(t, idle.Signal(s))
				require.NoError(t, writer.Signal(s))
				idle.waitUntil("the job has ended", idle.hasEnded)
				writer.waitUntil("the job has ended", writer.hasEnded)
			})
			m.run("forgeyard", "run", "--scope", string(usualPolicy)+idle.name, "--wait", "2m", "--", "true")
			writer.requireNextJobExits(string(usualPolicy)+writer.name, exitBlocked)
		})
	}
}

// startWorkingJob returns when a confined job has run first, and then works locally.
func (m *machine) startWorkingJob(t *testing.T, first string) *job {
	j := m.newJob(t)
	script := fmt.Sprintf("cd %s; . /srv/scripts/endings.sh; %s && work_locally", j.folder, first)
	j.startCommand(`forgeyard run --confine --scope $SCOPE --wait 2m -- bash -c "$JOB"`, "SCOPE="+string(usualPolicy)+j.name, "JOB="+script)
	j.awaitFile("started")
	return j
}

// changeBootID makes the next sidecar take this for another boot.
func (m *machine) changeBootID() {
	m.run("sh", "-ec", "id=$(mktemp -p /run); cat /proc/sys/kernel/random/uuid >$id; chmod 644 $id; mount --bind $id /proc/sys/kernel/random/boot_id")
}
