package confine_test

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/e2e/internal/fixture"
	"github.com/forgeyard/concurrency/e2e/internal/ownnet"
	"github.com/forgeyard/concurrency/e2e/internal/poll"
	"github.com/forgeyard/concurrency/e2e/internal/unit"
)

const (
	pollInterval   = 20 * time.Millisecond
	waitTimeout    = 2 * time.Minute
	commandTimeout = 15 * time.Minute // 20,000 connections take a few

	// The files of network namespaces.
	serverNetwork  = "/run/netns/servers"
	machineNetwork = "/proc/self/ns/net"

	path          = "/usr/sbin:/usr/bin:/sbin:/bin"
	sidecarSocket = "/run/forgeyard-sidecar/local.sock"

	authorityConfig = "/etc/forgeyard/authority.yaml"
	sidecarConfig   = "/etc/forgeyard/sidecar.yaml"
)

// scopePrefix begins the name of a scope, and so chooses its policy.
type scopePrefix string

const (
	usualPolicy     scopePrefix = "acme/environment:"
	freePolicy      scopePrefix = "acme/environment:free-"
	perEffectPolicy scopePrefix = "acme/environment:confirmed-"
	servicePolicy   scopePrefix = "acme/environment:service-"
	timedPolicy     scopePrefix = "acme/environment:timed-"

	policyRules = `[{match: "` + string(freePolicy) + `*", on_unclean_end: free}, ` +
		`{match: "` + string(servicePolicy) + `*", reopen_covers: connections}, ` +
		`{match: "` + string(timedPolicy) + `*", reopen_after: 1h}, ` +
		`{match: "` + string(perEffectPolicy) + `*", on_unclean_end: reconcile, confirm: per-effect}]`
)

// machine runs the jobs. testdata/machine.sh lists the addresses.
type machine struct {
	t         *testing.T
	logs      string
	servers   *servers
	authority *cluster.Process
	sidecar   *cluster.Process
	jobs      int // that have run; each has a scope of its own
}

// enterMachine runs the test again in namespaces of its own. It returns nil in the outer process. The sidecar
// gets the provider of the guide, and further ones as NAME=URL.
func enterMachine(t *testing.T, programs []string, providers ...string) *machine {
	t.Helper()
	m := enterBareMachine(t, programs)
	if m != nil {
		m.startForgeyard(append(providers, allHosts))
	}
	return m
}

const allHosts = "all=connect://*"

// enterMachineWithoutProviders is enterMachine for a sidecar of a bare `init`.
func enterMachineWithoutProviders(t *testing.T, programs []string) *machine {
	t.Helper()
	m := enterBareMachine(t, programs)
	if m != nil {
		m.startForgeyard(nil)
		m.run("chown", "root", "/etc/forgeyard") // as in the package, so that root can list a user
	}
	return m
}

// allowSudo runs the command of the guide.
func (m *machine) allowSudo() {
	command := regexp.MustCompile(`(?m)^id -u ci >> .*$`).FindString(poll.ReadText(guide))
	require.NotEmpty(m.t, command)
	m.run("sh", "-ec", command)
}

// enterBareMachine is enterMachine without an authority and a sidecar.
func enterBareMachine(t *testing.T, programs []string) *machine {
	t.Helper()
	t.Parallel()
	for _, program := range append(programs, "ip", "setpriv", "useradd", "sudo", "dnsmasq", "sshd", "ssh", "psql", "curl", "python3") {
		requireProgram(t, program)
	}
	if !ownnet.Enter(t) {
		return nil
	}
	m := &machine{t: t, logs: t.TempDir()}
	t.Cleanup(m.printLogsAfterFailure)
	ownnet.CoverFolders(t, "etc", "home", "root", "srv", "usr", "var")
	m.run("sh", "testdata/machine.sh", fixture.Programs(t))
	m.startOnServers("dnsmasq", "started", "dnsmasq", "--keep-in-foreground", "--conf-file=/run/dnsmasq.conf")
	m.startOnServers("sshd", "Server listening", "/usr/sbin/sshd", "-D", "-e", "-f", "/run/sshd.conf")
	m.startOnServers("postgres", "ready to accept", "setpriv", "--reuid=postgres", "--pdeathsig=QUIT", "/run/postgres-server", "-D", "/run/postgres/data")
	m.servers = startServers(m)
	return m
}

func requireProgram(t *testing.T, name string) {
	t.Helper()
	exists := func(dir string) bool { return unix.Access(filepath.Join(dir, name), unix.X_OK) == nil }
	if !slices.ContainsFunc(filepath.SplitList(path), exists) {
		skipUnlessCI(t, name)
	}
}

func skipUnlessCI(t *testing.T, name string) {
	t.Helper()
	const missing = "needs %s, which `make deps` installs"
	require.Empty(t, os.Getenv("CI"), missing, name)
	t.Skipf(missing, name)
}

// startForgeyard runs the commands of the guide. The sidecar runs as ci, and so serves that user and root.
func (m *machine) startForgeyard(providers []string) {
	m.run("forgeyard-authority", "init", "--user", "root")
	m.run("sed", "-i", "s|rules: .*|rules: "+policyRules+"|", authorityConfig)
	m.startAuthority()
	m.joinSidecar(providers)
}

func (m *machine) joinSidecar(providers []string) {
	initSidecar := []string{"sh", "-ec", `forgeyard token create --tenant acme | forgeyard-sidecar init "$@"`, "sh"}
	for _, provider := range providers {
		initSidecar = append(initSidecar, "--provider", provider)
	}
	m.run(initSidecar...)
	m.run("sh", "-ec", "install -d -o ci /run/forgeyard-sidecar /var/lib/forgeyard-sidecar; chown -R ci /etc/forgeyard")
	m.startSidecar()
}

func (m *machine) startAuthority() {
	m.authority = m.start(cluster.Command{Name: "authority", Path: "forgeyard-authority", Args: []string{"run", "-c", authorityConfig}})
	m.awaitSuccess(m.authority, "forgeyard", "nodes")
}

func (m *machine) startSidecar() {
	args := unit.FormatCommand(m.t, unit.Sidecar, "ci", "forgeyard-sidecar", "run", "-c", sidecarConfig)
	m.sidecar = m.start(cluster.Command{Name: "sidecar", Path: "env", Args: args})
	m.awaitSuccess(m.sidecar, "forgeyard", "run", "--scope", "acme/custom:ready", "--", "true")
}

func (m *machine) start(c cluster.Command) *cluster.Process {
	m.t.Helper()
	c.Dir = m.logs
	c.Prepare = func(cmd *exec.Cmd) { cmd.Dir, cmd.Env = "/", []string{"PATH=" + path} }
	p, err := cluster.Start(c)
	require.NoError(m.t, err)
	m.t.Cleanup(func() {
		if c.Name == "postgres" { // it then ends its sessions too
			require.NoError(m.t, p.Signal(syscall.SIGQUIT))
			<-p.Gone()
		}
		require.NoError(m.t, p.Kill())
	})
	return p
}

// startOnServers returns when the log of the server has the text ready.
func (m *machine) startOnServers(name, ready string, args ...string) {
	m.t.Helper()
	m.awaitLog(m.start(cluster.Command{Name: name, Path: args[0], Args: args[1:], Network: serverNetwork}), ready)
}

func (m *machine) awaitLog(p *cluster.Process, text string) {
	m.t.Helper()
	m.awaitReady(p, func() bool { return strings.Contains(poll.ReadText(p.Log), text) })
}

// awaitSuccess repeats a command that needs a server.
func (m *machine) awaitSuccess(server *cluster.Process, command ...string) {
	m.t.Helper()
	m.awaitReady(server, func() bool { return m.command(command...).Run() == nil })
}

func (m *machine) awaitReady(p *cluster.Process, isReady func() bool) {
	m.t.Helper()
	m.waitUntil(p.Name+" is ready", func() bool {
		select {
		case <-p.Gone():
			require.FailNow(m.t, p.Name+" has ended", p.Tail())
		default:
		}
		return isReady()
	})
}

func (m *machine) printLogsAfterFailure() {
	if !m.t.Failed() {
		return
	}
	files, _ := filepath.Glob(m.logs + "/*.log") // the pattern is valid
	for _, file := range files {
		text := poll.ReadText(file)
		m.t.Logf("%s:\n%s", filepath.Base(file), text[max(0, len(text)-3000):])
	}
}

func (m *machine) command(args ...string) *exec.Cmd {
	ctx, cancel := context.WithTimeout(context.Background(), commandTimeout)
	m.t.Cleanup(cancel)
	cmd := exec.CommandContext(ctx, "env", args...)
	cmd.Env = []string{"PATH=" + path, "HOME=/root", "DOCKER_HOST=" + dockerHost}
	cmd.WaitDelay = waitTimeout
	return cmd
}

// run runs a command as root, and returns its output.
func (m *machine) run(args ...string) string {
	m.t.Helper()
	out, err := m.command(args...).CombinedOutput()
	require.NoError(m.t, err, "%s\n%s", args, out)
	return strings.TrimSpace(string(out))
}

// waitUntil polls for a state that gives no signal.
func (m *machine) waitUntil(what string, done func() bool) {
	m.t.Helper()
	require.True(m.t, poll.Until(waitTimeout, pollInterval, done), "timeout while waiting until %s", what)
}

// The main thread stays in the network of the machine, so that machineNetwork names that.
func init() { runtime.LockOSThread() }
