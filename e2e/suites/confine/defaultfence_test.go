package confine_test

import (
	"fmt"
	"os"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
)

// This file has the runs without a flag, beside a sidecar without providers.

const inEachDefault = "root user listed"

func enterMachineForDefaultRows(t *testing.T) *machine {
	m := enterMachineWithoutProviders(t, append(listProgramsOfRows(), "lsof", "fuser", "ss", "netstat"))
	if m != nil {
		m.prepareRows()
		m.startLocalServices(machineNetwork)
	}
	return m
}

func TestDefaultFence_RowsAsRoot(t *testing.T) {
	if m := enterMachineForDefaultRows(t); m != nil {
		m.compare(withoutFlag(asRoot(), "root"), append(listDefaultRows(), changeOfNetwork("")))
	}
}

func TestDefaultFence_RowsAsAnOrdinaryUser(t *testing.T) {
	m := enterMachineForDefaultRows(t)
	if m == nil {
		return
	}
	m.compare(withoutFlag(asUser(), "user"), listDefaultRows())

	m.allowSudo()
	withSudo := []row{
		changeOfNetwork("sudo "),
		{name: "sudo with a connection", script: `sudo curl -sS -d v41 api`, want: "server"},
		{name: "sudo with a tool", script: `sudo ss -Hltn 'sport = 3100' | wc -l`, want: "^1"},
	}
	m.compare(withoutFlag(asUser(), "listed"), append(listIdentityRows(), withSudo...))
}

func changeOfNetwork(sudo string) row {
	script := sudo + "ip route add 203.0.113.0/24 via 192.0.2.10; echo $?; " + sudo + "ip route del 203.0.113.0/24"
	return row{name: "changes of the network", script: script, want: "^0", differsIn: inEachDefault}
}

func listDefaultRows() []row {
	return slices.Concat(listConnectRows(), listTransferRows(), listLookupRows(), listLocalRows(), listIdentityRows(),
		listOpenRows(), listServerRows(), listLostRows())
}

// listOpenRows returns what only --confine closes.
func listOpenRows() []row {
	return []row{
		{name: "ping", script: `ping -c 1 -w 8 web1 >/dev/null; echo $?; ping -c 1 -w 8 six >/dev/null; echo $?`, want: "^0\n0"},
		{name: "ping to a host that is down", script: `ping -c 1 -W 1 down >/dev/null; echo $?`, want: "^1"},
		{name: "UDP", script: `exec 3<>/dev/udp/web1/8125; printf x >&3; head -c 1 <&3`, want: "^x"},
		{name: "ports of Forgeyard", script: `dial 127.0.0.1 7401; dial rebound.other.test 7401`, want: "(?s)connected.*connected"},
		{name: "link-local addresses", script: `dial 169.254.0.7 8080`, want: "connected"},
		{name: "a proxy", script: `http_proxy=http://api:8080 curl -sS http://behind-the-proxy.test`, want: "192.0.2.10:8080"},
		{name: "ports of the machine in tools", want: "^1\n1",
			script: `ss -Hltn 'sport = 3100' | wc -l; netstat -ltn | grep -c :3100`},
		{name: "users of a port, without the sidecar", want: "^0",
			script: `exec 3<>/dev/tcp/127.0.0.1/3100; lsof -t -i tcp:3100 | xargs -r ps -o comm= | grep -c forgeyard-side`},
		{name: "descriptors", script: `ls /proc/$$/fd; true`, want: "^0\n1\n"},
	}
}

func listServerRows() []row {
	const start = `serve 0.0.0.0 9000 & until nc -z localhost 9000 2>/dev/null; do :; done; `
	const printClient = `python3 -c 'import socket; s = socket.create_server(("::", 9010), family=socket.AF_INET6, dualstack_ipv6=True)
print(flush=True); print(s.accept()[1][0])'`
	return []row{
		{name: "connections to the job", script: start + `ssh web1 'head -n 1 </dev/tcp/192.0.2.1/9000'; kill $!; wait`, want: "own server"},
		{name: "source of such a connection", want: "^::ffff:192.0.2.10\n2001:db8::10",
			script: `for own in 192.0.2.1 2001:db8::1; do ` + printClient + ` | { read -r; ssh -n web1 nc -z $own 9010 2>/dev/null; cat; }; done`},
		{name: "response of a server that exits at once", want: "^5000000",
			script: `head -c 5000000 /dev/zero | nc -lN 9020 & until ss -Hltn | grep -q :9020; do :; done; ssh web1 'nc -d 192.0.2.1 9020 | wc -c'; wait`},
		{name: "port of a server that has ended", script: start + `ss -Hltn | grep -c :9000; kill $!; wait; dial 127.0.0.1 9000`, want: "^1\nECONNREFUSED"},
		{name: "end of the job's own server by its port", want: "ended",
			// fuser warns of each process that it may not read, and those of other tests come and go.
			script: start + `[ "$(lsof -t -i tcp:9000 -s tcp:listen)" = $! ] && fuser -s -k -TERM 9000/tcp 2>&1 | grep -v '^Cannot stat file'
				wait; echo ended`},
	}
}

// listLostRows returns what the default fence changes too. Each has an error in the job, or a line in its log.
func listLostRows() []row {
	lost := []string{"updates of DNS", "abstract unix sockets", "a reset by the job", "interfaces"}
	rows := slices.DeleteFunc(listDifferentRows(), func(r row) bool { return !slices.Contains(lost, r.name) })
	return append(rows, row{
		name:      "ports that the machine uses",
		script:    `python3 -c 'import os, socket; s = socket.create_server(("", 3000)); os.system("ss >/dev/null; ss >/dev/null")' 2>&1 | tail -n 1`,
		want:      "in use",
		differsIn: inEachDefault,
		says:      "(?s)only the job itself reaches its server at 0.0.0.0:3000.*had that port in use",
	})
}

func TestDefaultFence_RefusedSudoFailsTheRunAndRecordsNoSuccess(t *testing.T) {
	m := enterMachineWithoutProviders(t, nil)
	if m == nil {
		return
	}
	const inner = "forgeyard run --scope acme/environment:inner --wait 1m --ordinal "
	m.run("sh", "-c", inner+"6 -- true") // it may run again until a higher one succeeds
	job, log := m.runScript(t, slices.Concat(asUser().wrapper, m.runCommand()), inner+`7 -- sh -c 'sudo -n true || true'; echo "inner: $?"`)
	require.Equal(t, 1, job.exitCode, log)
	require.Contains(t, job.output, "inner: 1")
	require.Regexp(t, sudoRefusal, log)
	m.run("sh", "-c", inner+"6 -- true")

	m.run("rm", "/etc/sudoers.d/ci")
	job, log = m.runScript(t, slices.Concat(asUser().wrapper, m.runCommand()), `sudo -n true 2>/dev/null || echo "no sudo"`)
	require.Equal(t, result{output: "no sudo\n"}, job, "this user has no sudo without the run either: %s", log)
}

// An archive gives forgeyard-enter no capabilities.
func TestDefaultFence_WithoutTheProgramStartsOnlyIfNothingIsLost(t *testing.T) {
	m := enterMachineWithoutProviders(t, nil)
	if m == nil {
		return
	}
	m.run("setcap", "-r", "/usr/bin/forgeyard-enter")
	const script = "ssh web1 id -un"
	for loss, wrapper := range map[string][]string{"the further groups": asUser().groups, "sudo": asUser().wrapper} {
		job, log := m.runScript(t, slices.Concat(wrapper, m.runCommand()), script)
		require.Equal(t, result{exitCode: exitRefused}, job, log)
		require.Regexp(t, "would lose "+loss+".*forgeyard-enter is missing.*--lock-only", log)
	}

	m.run("rm", "/usr/bin/sudo")
	job, log := m.runScript(t, slices.Concat(asUser().wrapper, []string{"env", "CI=true"}, m.runCommand("-v")), script)
	require.Equal(t, "deploy\n", job.output, log)
	require.Regexp(t, "(?s)as those of nobody.*fenced requests: 1", log)
}

func TestDefaultFence_NamesWhatItCannotFenceOrShow(t *testing.T) {
	m := enterMachineWithoutProviders(t, []string{"lsof", "ss", "nc"})
	if m == nil {
		return
	}
	withConnection := []string{"bash", "-c", `exec 7<>/dev/tcp/api/80; exec "$@"`, "bash"}
	const script = `serve 0.0.0.0 9000 & until nc -z localhost 9000 2>/dev/null; do :; done; ss -ltnp; lsof -ti:9000,3000; kill $!; wait`
	job, log := m.runScript(t, slices.Concat(withConnection, m.runCommand()), script)
	require.Contains(t, log, "descriptor 7 is a TCP connection from before the run")
	require.Contains(t, job.output, "ss shows the job's own ports with the pid of `forgeyard run`")
	require.Contains(t, job.output, "lsof sees only the job's own servers")
}

func TestDefaultFence_InnerRuns(t *testing.T) {
	m := enterMachineWithoutProviders(t, nil)
	if m == nil {
		return
	}
	const script = `outer=$(readlink /proc/self/ns/net)
		[ "$(forgeyard run --scope acme/environment:inner -- readlink /proc/self/ns/net)" = "$outer" ] && echo shared
		forgeyard run --scope acme/environment:inner -- curl -sS -d v41 api
		forgeyard run --confine --scope acme/environment:inner -- dial api 80`
	for _, in := range []setting{asRoot(), asUser()} {
		job, log := m.runScript(t, slices.Concat(in.wrapper, m.runCommand()), script)
		require.Regexp(t, `(?s)^shared\n.*192.0.2.10:80.*blocked a connection to api.*ECONNREFUSED`, job.output, "%s: %s", in.name, log)
	}
}

// The job exits as soon as the machine has the first of its ports, 9000. The run is then opening the others.
func TestDefaultFence_EndsWhileItOpensThePortsOfItsJob(t *testing.T) {
	m := enterMachineWithoutProviders(t, nil)
	if m == nil {
		return
	}
	const script = `exec python3 -c 'import os, socket
servers = [socket.create_server(("127.0.0.1", port)) for port in range(9000, 9900)]
while "0100007F:2328" not in open(os.environ["MACHINE"]).read(): pass
os._exit(0)'`
	machine := fmt.Sprintf("MACHINE=/proc/%d/net/tcp", os.Getpid())
	for range 5 {
		job, log := m.runScript(t, slices.Concat([]string{machine, "timeout", "-s", "KILL", "120"}, m.runCommand()), script)
		require.Zero(t, job.exitCode, log)
	}
}
