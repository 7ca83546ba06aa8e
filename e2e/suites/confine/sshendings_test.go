package confine_test

import (
	"path/filepath"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/internal/poll"
	"github.com/forgeyard/concurrency/e2e/internal/proctree"
)

func TestEndings_OfSSH(t *testing.T) {
	m := enterMachine(t, nil, "web=tcp://web2.shop.test:22")
	if m == nil {
		return
	}
	m.startOnServers("strict-sshd", "Server listening", "/usr/sbin/sshd", "-D", "-e", "-f", "/run/sshd.conf", "-p", "2222",
		"-o", "ClientAliveInterval=3", "-o", "ClientAliveCountMax=2", "-o", "MaxAuthTries=2")
	m.limitProviderToEnvironments("web")
	table := newEndingTable(m)
	table.start("failure", listSSHFailures(), awaitExit)
	table.start("release", listSSHReleases(), awaitExit)
	table.start("abort", listAborts(), abortWhenStarted)
	table.rows.Wait()
}

func (m *machine) limitProviderToEnvironments(name string) {
	m.run("sed", "-i", `/- name: "`+name+`"/a\    scopes: ["`+string(usualPolicy)+`*"]`, sidecarConfig)
	require.NoError(m.t, m.sidecar.Signal(syscall.SIGHUP))
	m.awaitLog(m.sidecar, "the configuration is reloaded")
}

// acquireForWeb is a part of a script. It acquires $SCOPE, and sets $web to the arguments of ssh for that provider.
const acquireForWeb = `eval "$(forgeyard acquire --scope $SCOPE --for 1h --wait 2m --with-key)"
	web="-o HostKeyAlias=web2 -p ${FORGEYARD_ADDR_WEB#*:} ${FORGEYARD_ADDR_WEB%:*}"; `

func listSSHFailures() []ending {
	const threeKeys = `for key in a b c; do ssh-keygen -q -N '' -t ed25519 -f $key; done; `
	const pausesClient = `ssh -p 2222 web1 "echo \$PPID >$PWD/sshd; $LONG_COMMAND" & await_start; kill -STOP $!
		while [ -e /proc/$(cat sshd) ]; do sleep 0.1; done; kill -CONT $!; wait $!`
	return []ending{
		{name: "remote command with 255", leaves: open, exitCode: 255, script: `ssh web1 'exit 255'`},
		{name: "too many keys", leaves: open, exitCode: 255, script: threeKeys + `ssh -p 2222 -i a -i b -i c web1 true`},
		{name: "no common cipher", leaves: open, exitCode: 255, script: `ssh -c aes128-cbc web1 true`},
		{name: "behind a bastion", leaves: open, exitCode: 3, script: `ssh -J web1 web2 'exit 3'`},
		{name: "tunnel that a trap closes", leaves: open, exitCode: 1, script: `open_tunnel; trap "kill $!" EXIT; false`},

		{name: "server that dies", leaves: blocked, exitCode: 255, script: `ssh web1 "sleep 0.5; echo deploying; sleep 0.5; kill -9 \$PPID; $LONG_COMMAND"`},
		{name: "server that drops a paused client", leaves: blocked, exitCode: 255, script: pausesClient},
	}
}

func listSSHReleases() []ending {
	const leavesSession = acquireForWeb + `ssh $web "$LONG_COMMAND" & await_start; `
	rows := []ending{
		{name: "open session", leaves: blocked, script: leavesSession + `forgeyard release`},
		{name: "open session of a success", leaves: open, script: leavesSession + `forgeyard release --succeeded`},
		{name: "tunnel that is told to end", leaves: open, script: acquireForWeb + `ssh -N -L $PWD/db:db:5432 $web &
			until [ -S db ]; do sleep 0.1; done; kill $!; forgeyard release`},
	}
	for i := range rows {
		rows[i].command = `bash -c "$JOB"`
		rows[i].provider = "web"
	}
	return rows
}

func listAborts() []ending {
	const inJenkins = `env JENKINS_URL=https://ci.example.com/ forgeyard run --confine --scope $SCOPE --wait 2m -- bash -c "$JOB"`
	// The provider is not for the scope of the step, so the session counts only for the acquired lease.
	const stepOfOtherScope = acquireForWeb + `trap : TERM; trap 'forgeyard release' EXIT; export web
		forgeyard run --scope acme/custom:step -- bash -c 'trap : TERM; trap "sleep 2" EXIT; ssh $web "$LONG_COMMAND"'`
	return []ending{
		{name: "local work", leaves: open, script: `work_locally`},
		{name: "ssh", leaves: blocked, script: `ssh web1 "$LONG_COMMAND"`},
		{name: "ssh and a slow trap", leaves: blocked, script: `trap : TERM; trap 'sleep 2' EXIT; ssh web1 "$LONG_COMMAND"`},
		{name: "ssh and a trap that outlasts Jenkins", leaves: blocked, command: inJenkins, script: `trap : TERM; trap 'sleep 8' EXIT; ssh web1 "$LONG_COMMAND"`},
		{name: "ssh whose failure is ignored", leaves: blocked, command: inJenkins, script: `trap : TERM; trap 'sleep 2' EXIT; ssh web1 "$LONG_COMMAND" || true`},
		{name: "ssh in a step with another scope", leaves: blocked, command: `bash -c "$JOB"`, provider: "web", script: stepOfOtherScope},
	}
}

func abortWhenStarted(j *job, _ ending) {
	j.waitUntil("the work has started", func() bool { return poll.ReadText(filepath.Join(j.folder, "started")) != "" || j.hasEnded() })
	require.False(j.t, j.hasEnded(), j.Tail())
	proctree.AbortAsJenkins(j.PID())
	j.waitUntil("the job has ended", j.hasEnded)
}
