package confine_test

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/e2e/internal/daemons"
)

const dockerHost = "unix://" + engineSocket

func dockerPrograms() []string { return []string{"dockerd", "docker", "iptables"} }

// forwardIPv6 lets the containers of the network shop reach the servers.
const forwardIPv6 = `ip6tables -t nat -A POSTROUTING -s fd00:d::/64 -o eth0 -j MASQUERADE
echo 1 >/proc/sys/net/ipv6/conf/all/forwarding`

// importImage makes an image that has nothing but what the machine mounts into it.
const importImage = `mkdir -p /run/image/tmp
chmod 1777 /run/image/tmp
for folder in bin sbin lib lib64; do ln -s "usr/$folder" "/run/image/$folder"; done
tar -C /run/image -c . | docker import - machine
docker network create --subnet 172.30.0.0/24 --ipv6 --subnet fd00:d::/64 shop`

// engine is a real Docker engine, with the network shop.
type engine struct {
	*machine
	process *cluster.Process
}

func (m *machine) startDocker() *engine {
	m.run("sh", "-ec", daemons.PrepareDocker)
	m.run("sh", "-ec", forwardIPv6)
	e := &engine{m, m.start(daemons.DockerCommand(m.t))}
	m.awaitLog(e.process, daemons.DockerReady)
	m.run("sh", "-ec", importImage)
	return e
}

// runCommand returns `docker run` up to the command.
func (e *engine) runCommand(options ...string) []string {
	command := []string{"docker", "run", "--rm", "--init=false", "--network", "shop", "--add-host", "pinned:192.0.2.10", "--env", "PATH=" + path}
	for _, folder := range []string{"/usr", "/etc", "/root", "/home", "/srv", "/run/forgeyard-sidecar"} {
		command = append(command, "--volume", folder+":"+folder)
	}
	return slices.Concat(command, options, []string{"machine"})
}

// startContainer returns the file of its network namespace.
func (e *engine) startContainer(name string, options ...string) (network string) {
	e.run(append(e.runCommand(append(options, "--detach", "--name", name)...), "sleep", "infinity")...)
	return fmt.Sprintf("/proc/%d/root%s", e.process.PID(), e.run("docker", "inspect", "--format", "{{.NetworkSettings.SandboxKey}}", name))
}

// startJobContainer has Docker's defaults, and the option that the guide names.
func (e *engine) startJobContainer() (_ setting, network string) {
	network = e.startContainer("job", "--security-opt", "seccomp=unconfined")
	inside := []string{"docker", "exec", "job"}
	return setting{name: "container", wrapper: inside, groups: append(slices.Clip(inside), "setpriv", "--groups=web")}, network
}

func TestContainersBesideTheJob(t *testing.T) {
	m := enterMachine(t, dockerPrograms())
	if m == nil {
		return
	}
	e := m.startDocker()
	m.servers.serveHTTP(m.servers.listen(e.startContainer("cache", "--ip", "172.30.0.9", "--publish", "8081:80"), ":80"))
	inContainer, _ := e.startJobContainer()
	byAddress := row{name: "container by its address", script: `curl -sS 172.30.0.9; dial 172.30.0.9 81`, want: "(?s)172.30.0.9:80.*ECONNREFUSED"}

	for _, in := range []setting{asRoot(), asUser()} {
		m.compare(in, []row{
			byAddress,
			{name: "published port", script: `curl -sS -d v41 127.0.0.1:8081; curl -sS 192.0.2.1:8081`, want: "(?s)172.30.0.9:80.*172.30.0.9:80"},
		})
	}
	m.compare(inContainer, []row{
		byAddress,
		{name: "service container", script: `curl -sS -4 -d v41 cache; getent ahostsv4 cache; dial cache 81`, want: "(?s)172.30.0.9:80.*ECONNREFUSED"},
		{name: "service of the host", script: `curl -sS 172.30.0.1:3000`, want: "172.30.0.1:3000"},
		{name: "loopback of the host", script: `dial 127.0.0.1 3000; dial 127.0.0.1 8081`, want: "ECONNREFUSED\nECONNREFUSED"},
	})

	_, log := m.runScript(t, slices.Concat(inContainer.wrapper, m.confineCommand("-v")), "curl -sS -4 -d v41 cache")
	require.Regexp(t, `(?s)reached cache:80: provider all, each connection is fenced.*fenced requests: 1`, log)
}

func TestDefaultFence_InDocker(t *testing.T) {
	m := enterMachineWithoutProviders(t, dockerPrograms())
	if m == nil {
		return
	}
	e := m.startDocker()
	const script = "curl -sS -d v41 api"
	refused, log := m.runScript(t, slices.Concat(e.runCommand(), m.runCommand()), script)
	require.Equal(t, result{exitCode: exitRefused}, refused, log)
	require.Regexp(t, "--security-opt seccomp=unconfined.*--lock-only", log)
	require.NotContains(t, m.run("forgeyard", "leases", "--ended"), "acme/environment:", "it has acquired nothing")

	locked, log := m.runScript(t, slices.Concat(e.runCommand("--env", "FORGEYARD_LOCK_ONLY=true"), m.runCommand()), script)
	require.Contains(t, locked.output, "192.0.2.10:80", log)

	fenced, log := m.runScript(t, slices.Concat(e.runCommand("--security-opt", "seccomp=unconfined"), m.runCommand("-v")), script)
	require.Contains(t, fenced.output, "192.0.2.10:80", log)
	require.Regexp(t, `(?s)reached api\S*:80: provider unlisted, each connection is fenced.*fenced requests: 1`, log)
}

// dockerOption finds the options in a refusal.
var dockerOption = regexp.MustCompile("`(--[a-z-]+) ([^`]+)`")

func TestDockerOptions(t *testing.T) {
	m := enterMachine(t, dockerPrograms())
	if m == nil {
		return
	}
	e := m.startDocker()
	for name, options := range map[string][]string{
		"defaults":                    nil,
		"a user":                      {"--user", m.run("id", "-u", "ci")},
		"a user without capabilities": {"--user", m.run("id", "-u", "ci"), "--cap-drop", "ALL", "--security-opt", "no-new-privileges", "--read-only"},
		"root without capabilities":   {"--cap-drop", "ALL", "--cap-add", "DAC_OVERRIDE"}, // that is for the socket of the sidecar
	} {
		t.Run(name, func(t *testing.T) {
			const script = "curl -sS -d v41 api"
			refused, log := m.runScript(t, slices.Concat(e.runCommand(options...), m.confineCommand()), script)
			require.Equal(t, result{exitCode: 117}, refused, log)

			for _, advised := range dockerOption.FindAllStringSubmatch(log, -1) {
				options = append(options, advised[1:]...)
			}
			t.Log(strings.Join(options, " "))
			started, log := m.runScript(t, slices.Concat(e.runCommand(options...), m.confineCommand("-v")), script)
			require.Contains(t, started.output, "192.0.2.10:80", log)
			require.Contains(t, log, "fenced requests: 1")
		})
	}
}
