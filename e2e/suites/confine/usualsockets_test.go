package confine_test

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/e2e/internal/daemons"
	"github.com/forgeyard/concurrency/e2e/internal/poll"
)

// This file has the sockets that the default fence covers without a provider.

const postgresSocket = "/run/postgresql/.s.PGSQL.5432"

const createUsers = `create user ci superuser; create user root superuser; create table t (v text)`

// enterMachineWithPostgres returns nil in the outer process. The server is stopped.
func enterMachineWithPostgres(t *testing.T) *machine {
	m := enterMachineWithoutProviders(t, []string{"runuser", "jq"})
	if m != nil {
		m.run("sh", "-ec", daemons.PreparePostgres)
		stop := m.startLocalPostgres()
		m.run("runuser", "-u", "postgres", "--", "psql", "-c", createUsers)
		stop()
	}
	return m
}

func (m *machine) startLocalPostgres() (stop func()) {
	m.jobs++
	server := m.start(daemons.PostgresCommand(fmt.Sprint("local-postgres-", m.jobs)))
	m.awaitLog(server, daemons.PostgresReady)
	stop = func() {
		_ = server.Signal(syscall.SIGINT) // it may have ended
		<-server.Gone()
	}
	m.t.Cleanup(stop)
	return stop
}

// startUnflagged starts a script in the folder of the job, under a run without a flag. It returns the scope.
func (j *job) startUnflagged(in setting, prefix scopePrefix, script string) (scope string) {
	scope = string(prefix) + j.name
	run := []string{"forgeyard", "run", "--scope", scope, "--wait", waitTimeout.String(), "--kill-grace", "1s", "--"}
	args := slices.Concat(in.groups, run, []string{"bash", "-c", "cd " + j.folder + "\n" + script})
	j.Process = j.start(cluster.Command{Name: j.name, Path: "env", Args: args})
	return scope
}

func (j *job) createFile(name string) {
	require.NoError(j.t, os.WriteFile(filepath.Join(j.folder, name), nil, 0o644))
}

func (m *machine) forceRelease(scope string) {
	m.run("sh", "-ec", `forgeyard force-release $0 --reason hangs --epoch "$(forgeyard explain $0 -o json | jq -r 'first(.. | .epoch? // empty)')"`, scope)
}

const whoAmI = `psql -d postgres -Atc 'select current_user'`

func TestUsualSockets_AHealthyJobDoesNotNoticeTheCoverOfPostgres(t *testing.T) {
	m := enterMachineWithPostgres(t)
	if m == nil {
		return
	}
	stop := m.startLocalPostgres()
	m.run("sh", "-ec", "mount --make-shared /run; mount --make-shared /srv; mkdir /srv/disk")
	common := []row{
		{name: "failed statement", script: `psql -d postgres -c 'select missing'`, want: "ERROR"},
		{name: "wrong user", script: `psql -d postgres -U postgres -c ''`, want: "Peer authentication failed"},
		{name: "large copy", script: `seq 100000 | psql -d postgres -c 'create temp table n (v int)' -c 'copy n from stdin'`, want: "COPY 100000"},
		{name: "inner run", script: `forgeyard run --scope acme/environment:inner -- ` + whoAmI, want: "^(ci|root)\n$"},
		{name: "inner confined run", script: `forgeyard run --confine --scope acme/environment:inner -- ` + whoAmI + ` 2>/dev/null`, want: "^(ci|root)\n$"},
	}
	m.compare(withoutFlag(asUser(), "user"), append(common, row{name: "own user", script: whoAmI, want: "^ci\n$"}))
	m.compare(withoutFlag(asRoot(), "root"), append(common,
		row{name: "other users", want: "^postgres\npostgres\nci\n$",
			script: `sudo -u postgres ` + whoAmI + `; su postgres -c "` + whoAmI + `"; runuser -u ci -- ` + whoAmI},
		row{name: "mount of the socket", want: "^root\n$",
			script: `touch .s.PGSQL.5432; unshare -m sh -c "mount --bind ` + postgresSocket + ` .s.PGSQL.5432 && PGHOST=$PWD ` + whoAmI + `"`},
	))

	t.Run("mounts of root reach the machine, and no cover does", func(t *testing.T) {
		script := fmt.Sprintf("mount -t tmpfs disk /srv/disk; grep -c PGSQL /proc/self/mountinfo /proc/%d/mountinfo -h", os.Getpid())
		job, log := m.runScript(t, m.runCommand(), script)
		require.Equal(t, "1\n0\n", job.output, log)
		require.Empty(t, log)
		m.run("umount", "/srv/disk")
	})
	t.Run("the log names a mount that stays in the job", func(t *testing.T) {
		job, log := m.runScript(t, m.runCommand(), "mkdir '/run/own disk'; mount -t tmpfs disk '/run/own disk'")
		require.Zero(t, job.exitCode, log)
		require.Regexp(t, `^forgeyard: fence: only the job has seen its mount on "/run/own disk"[^\n]*\n$`, log)
	})
	t.Run("a machine without mounts", func(t *testing.T) {
		deniedCall{number: unix.SYS_MOUNT}.apply(t)
		job, log := m.runScript(t, m.runCommand(), whoAmI)
		require.Equal(t, result{output: "root\n"}, job, log)
		require.Contains(t, log, postgresSocket+" can bypass the sidecar")
	})
	t.Run("a listed user", func(t *testing.T) {
		m.allowSudo()
		job, log := m.runScript(t, slices.Concat(asUser().wrapper, m.runCommand()), "sudo -u postgres "+whoAmI)
		require.Equal(t, result{output: "postgres\n"}, job, log)
		require.Regexp(t, "^forgeyard: fence: a write to "+postgresSocket+" can land.*take sudo[^\n]*\n$", log)
	})

	stop()
	m.run("mount", "--make-shared", "/") // so the run watches for the socket
	const control = "runuser -u postgres -- /run/postgres-bin/pg_ctl -D /run/local-postgres -l /run/local-postgres/log -s "
	m.compare(withoutFlag(asRoot(), "root"), []row{{
		name: "own server", want: "^root\nroot\n$",
		script: control + "start; " + whoAmI + "; " + control + "restart; " + whoAmI + "; " + control + "stop; ls -A /run/postgresql",
	}})
}

func TestUsualSockets_NoStaleWriteReachesPostgres(t *testing.T) {
	m := enterMachineWithPostgres(t)
	if m == nil {
		return
	}
	m.run("mount", "--make-shared", "/")
	const script = `touch started
		until [ -e serves ] && grep -q PGSQL /proc/self/mountinfo; do sleep 0.1; done
		psql -d postgres -qc "insert into t values ('healthy')"; touch wrote
		until [ -e lost ]; do sleep 0.1; done
		PGCONNECT_TIMEOUT=2 psql -d postgres -qc "insert into t values ('stale')"; touch tried`
	stop := func() {}
	for _, c := range []struct {
		name     string
		in       setting
		restarts bool
	}{
		{"it starts during the job", asUser(), true},
		{"it restarts during the job", asRoot(), true},
		{"it runs all the time", asUser(), false},
	} {
		t.Run(c.name, func(t *testing.T) {
			j := m.newJob(t)
			scope := j.startUnflagged(c.in, usualPolicy, script)
			j.awaitFile("started")
			if c.restarts {
				stop()
				stop = m.startLocalPostgres()
			}
			j.createFile("serves")
			j.awaitFile("wrote")
			require.NoError(t, j.Pause())
			require.NoError(t, m.sidecar.Pause())
			j.forceRelease(scope)
			j.createFile("lost")
			j.awaitFile("tried")
			require.NoError(t, m.sidecar.Resume())
			require.NoError(t, j.Resume())
			<-j.Gone()
			require.Equal(t, "healthy", m.run("psql", "-d", "postgres", "-Atqc", "delete from t returning v"), j.Tail())
		})
	}

	const leavesClient = `psql -d postgres -c '\! touch connected' -c 'select pg_sleep(60)' & until [ -e connected ]; do sleep 0.1; done`
	requireFailure := func(t *testing.T, in setting, script string) {
		job, log := m.runScript(t, slices.Concat(in.wrapper, m.runCommand()), script)
		require.Equal(t, 1, job.exitCode, log)
		require.Regexp(t, `psql \(\d+\).* had an open connection`, log+job.output)
	}
	t.Run("leftover", func(t *testing.T) { requireFailure(t, asUser(), leavesClient) })
	t.Run("leftover of an inner run", func(t *testing.T) {
		requireFailure(t, asRoot(), "cat >script <<'END'\n"+leavesClient+"\nEND\nforgeyard run --scope acme/environment:inner -- sh script")
	})
	m.allowSudo()
	t.Run("leftover of a listed user", func(t *testing.T) { requireFailure(t, asUser(), leavesClient) })
}

func TestUsualSockets_OfDocker(t *testing.T) {
	m := enterMachineWithoutProviders(t, append(dockerPrograms(), "busybox", "jq"))
	if m == nil {
		return
	}
	e := m.startEngineWithApp()
	e.run("ln", "-s", engineSocket, "/run/docker.sock")
	user := withoutFlag(asUser(), "user")
	user.groups = append([]string{"-u", "DOCKER_HOST"}, user.groups...)

	const tryEngine = `python3 -c 'import socket; socket.socket(socket.AF_UNIX).connect("/run/docker.sock")' 2>&1 | tail -n 1`
	e.compare(user, append(listDockerRows(),
		row{name: "a user who may not open it", script: tryEngine, want: "Permission denied"},
		row{name: "group of the socket", groups: true, script: `stat -Lc %G /var/run/docker.sock`, want: "^web\n$"},
		row{name: "socket in a container", groups: true, want: "^OK$",
			script: strings.Join(e.runCommand("-v", "/var/run/docker.sock:/docker.sock"), " ") + ` curl -sS --unix-socket /docker.sock http://docker/_ping`},
		row{name: "a stop that the script gives up", groups: true, want: "^137\n$",
			script: `id=$(docker run -d --network none box sleep 3600); timeout -s KILL --foreground 3 docker stop -t 600 $id; echo $?; docker kill $id >/dev/null`},
	))
	e.compare(withoutFlag(asRoot(), "root"), []row{{name: "sudo", script: `sudo docker exec app echo out`, want: "^out\n$"}})
	require.NotContains(t, e.run("forgeyard", "concurrency", "effects", "--state", "unknown"), "unlisted", "a healthy job blocks nothing")

	ends := map[string]func(j *job, scope string){
		"cancel":        func(j *job, _ string) { (&dockerJob{Process: j.Process, t: j.t}).cancel() },
		"crash":         func(j *job, _ string) { j.createFile("crash") },
		"killed run":    func(j *job, _ string) { require.NoError(j.t, syscall.Kill(j.PID(), syscall.SIGKILL)) },
		"force release": (*job).forceRelease,
	}
	for name, end := range ends {
		t.Run(name, func(t *testing.T) {
			j := m.newJob(t)
			tool := strings.ReplaceAll(runTool, "$0", j.name)
			scope := j.startUnflagged(user, timedPolicy, `(until [ -e crash ]; do sleep 0.1; done; kill -9 $$) & `+tool+"; true")
			e.awaitLog(j.Process, "works")
			end(j, scope)
			j.waitUntil("the container has ended", func() bool { return !e.isRunning(j.name) })
			var out []byte
			isTimed := func() bool {
				out, _ = e.command("forgeyard", "run", "--scope", scope, "--wait", "1s", "--", "true").CombinedOutput() // the text tells
				return strings.Contains(string(out), "The block ends by itself at")
			}
			require.True(t, poll.Until(waitTimeout/2, 10*pollInterval, isTimed), "the block is not timed: %s\n%s", &out, j.Tail())
			require.Contains(t, e.run("forgeyard", "concurrency", "effects", "--scope", scope, "--state", "unknown"), "container "+j.name)
			require.True(t, e.isRunning("app"))
		})
	}

	t.Run("a container that outlasts its client", func(t *testing.T) {
		const script = `docker run --rm --network none box sh -c 'while echo ready; do sleep 0.1; done' 2>/dev/null | grep -q ready`
		job, log := m.runScript(t, m.runCommand(), script)
		require.Equal(t, 1, job.exitCode, log)
		require.Regexp(t, `container \w{12} still ran without its client`, log)
	})
	t.Run("a listed user", func(t *testing.T) {
		m.allowSudo()
		job, log := m.runScript(t, slices.Concat(asUser().wrapper, m.runCommand()), "sudo docker exec app echo out")
		require.Equal(t, result{output: "out\n"}, job, log)
		require.Contains(t, log, "a write to "+engineSocket+" can land", "only sudo lets this user open it")
	})
}
