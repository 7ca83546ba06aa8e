package firststeps_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/forgeyard/concurrency/e2e/internal/poll"
	"github.com/forgeyard/concurrency/e2e/internal/shortdir"
	"github.com/forgeyard/concurrency/shared/host/defaultpath"
	"github.com/forgeyard/concurrency/shared/testkit/exectest"
)

const dev = `forgeyard dev`

// startDev types `forgeyard dev` with the service as the provider plans.
func (n *newcomer) startDev(s service) terminal {
	n.t.Helper()
	screen, next := n.openTerminal(dev + " --provider plans=" + s.url)
	require.Equal(n.t, printedRun, next)
	return screen
}

func (n *newcomer) devDir() string { return filepath.Join(n.home, ".local/state/forgeyard/dev") }

// daemon is a child of `forgeyard dev`. A pidfd never stands for a later process with the same id.
type daemon struct {
	t     *testing.T
	pidfd int
}

func (n *newcomer) findDaemons() (authority, sidecar daemon) {
	n.t.Helper()
	return n.findDaemon(n.devDir()), n.findDaemon(filepath.Dir(defaultpath.DevSocket(n.devDir())))
}

func (n *newcomer) findDaemon(dir string) daemon {
	n.t.Helper()
	text, err := os.ReadFile(filepath.Join(dir, defaultpath.ReadyFile))
	require.NoError(n.t, err)
	var ready struct{ PID int }
	require.NoError(n.t, json.Unmarshal(text, &ready))
	pidfd, err := unix.PidfdOpen(ready.PID, 0)
	require.NoError(n.t, err)
	n.t.Cleanup(func() {
		_ = unix.PidfdSendSignal(pidfd, unix.SIGKILL, nil, 0) // it has ended, unless the test has failed
		unix.Close(pidfd)
	})
	return daemon{n.t, pidfd}
}

// endsWithin reports whether the daemon has ended, or does so within the milliseconds.
func (d daemon) endsWithin(milliseconds int64) bool {
	d.t.Helper()
	for {
		ended, err := unix.Poll([]unix.PollFd{{Fd: int32(d.pidfd), Events: unix.POLLIN}}, int(milliseconds))
		if err != unix.EINTR {
			require.NoError(d.t, err)
			return ended > 0
		}
	}
}

func (d daemon) hasEnded() bool { return d.endsWithin(0) }

func (n *newcomer) requireSuccess(command string) (printed string) {
	n.t.Helper()
	code, printed := n.runCommand(command)
	require.Zero(n.t, code, "%s\n%s", command, printed)
	return printed
}

// copyPrograms returns a directory that has only these programs, and that every user can read.
func (n *newcomer) copyPrograms(names ...string) string {
	n.t.Helper()
	dir := shortdir.New(n.t)
	exectest.Open(n.t, dir, 0o755)
	for _, name := range names {
		n.requireSuccess(defaultpath.CommandLine("install", "-m", "755", filepath.Join(n.bin, name), dir))
	}
	return dir
}

func TestDev_FencesAnUneditedScriptOfAnOrdinaryUser(t *testing.T) {
	t.Parallel()
	exectest.NeedNamespaces(t)
	n, s := newNewcomer(t), startService(t)
	const nobody = 65534
	asUser := fmt.Sprintf("setpriv --reuid=%d --regid=%[1]d --clear-groups ", nobody)
	bin := n.copyPrograms("forgeyard", "forgeyard-authority", "forgeyard-sidecar")
	require.NoError(t, os.Chown(n.home, nobody, nobody))
	n.dir = n.home
	n.environ = append(n.environ, "PATH="+bin+":"+os.Getenv("PATH"), "XDG_RUNTIME_DIR=")
	script := filepath.Join(n.dir, "deploy.sh")
	exectest.Write(t, script, []byte("#!/bin/sh\ncurl -sS --fail -X PUT -d v41 "+s.url+"/prod\n"))
	require.NoError(t, os.Chmod(script, 0o755))

	screen, next := n.openTerminal(asUser + dev)
	require.Equal(t, printedRun, next)
	n.requireSuccess(asUser + next)
	require.Len(t, s.puts, 1)
	screen.interrupt()

	n.openTerminal(asUser + dev)
	printed := n.requireSuccess(asUser + `forgeyard effects --scope acme/environment:prod`)
	require.Regexp(t, `all +connect localhost:\d+ +succeeded`, printed, "the connection went through the sidecar")
}

func TestDev_StopsCleanlyAtEachSignalAndKeepsItsState(t *testing.T) {
	t.Parallel()
	n, s := newNewcomer(t), startService(t)
	dashboards := map[string]bool{}
	for _, signal := range []syscall.Signal{syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP} {
		screen, _ := n.openTerminal("env --default-signal=HUP " + dev + " --provider plans=" + s.url) // the test may run under nohup
		dashboards[screen.waitForText(`The dashboard is at (https://\S+)\. `)] = true
		require.FileExists(t, screen.waitForText(`Sign in with the token in (\S+)\.\n`))
		authority, sidecar := n.findDaemons()
		n.requireSuccess(deploy)

		require.NoError(t, screen.Signal(signal))
		require.NoError(t, screen.waitForExit(), screen.Tail())
		require.True(t, authority.hasEnded() && sidecar.hasEnded(), signal)
		require.Equal(t, 1, strings.Count(screen.Tail(), "Ctrl-C"), "one greeting: %s", screen.Tail())
		require.NotContains(t, screen.Tail(), "INFO")
		require.NotContains(t, screen.Tail(), `"level"`)
	}
	require.Len(t, s.puts, 3)
	require.Len(t, dashboards, 1)
	n.requireFailure(`forgeyard leases`, ". Start it with `forgeyard dev`")
}

// startSlowWrite starts a job, and returns when its write has reached a service that responds only after finish.
func (n *newcomer) startSlowWrite() (devScreen, job terminal, finish func()) {
	n.t.Helper()
	arrived, finished := make(chan struct{}, 1), make(chan struct{}, 1)
	server := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
		arrived <- struct{}{}
		select {
		case <-finished:
		case <-n.t.Context().Done():
		}
	}))
	n.t.Cleanup(server.Close)
	devScreen = n.startDev(service{url: server.URL})
	job = n.startInTerminal(strings.Replace(deploy, `/prod"`, `/prod" --silent; echo "curl: $?"`, 1))
	n.t.Cleanup(func() { _ = job.Kill() }) // it would wait for a sidecar
	select {
	case <-arrived:
	case <-job.Gone():
		require.FailNow(n.t, "the job has sent nothing", job.Tail())
	}
	return devScreen, job, func() { close(finished) }
}

func TestDev_StopsTheSidecarFirst(t *testing.T) {
	t.Parallel()
	n := newNewcomer(t)
	screen, job, finish := n.startSlowWrite()
	require.NoError(t, screen.Signal(syscall.SIGINT))
	screen.waitForText("jobs still hold acme/environment:prod")
	require.Contains(t, n.requireSuccess(`forgeyard leases`), "acme/environment:prod", "the authority still serves")
	finish()
	require.NoError(t, screen.waitForExit(), screen.Tail())
	require.Equal(t, "0", job.waitForText(`curl: (\d+)\n`))
}

func TestDev_ASecondInterruptCutsAWrite(t *testing.T) {
	t.Parallel()
	screen, _, _ := newNewcomer(t).startSlowWrite()
	require.NoError(t, screen.Signal(syscall.SIGINT))
	screen.waitForText("A second Ctrl-C")
	screen.interrupt()
	require.Contains(t, screen.Tail(), "cuts what is still in flight")
}

// Promise: forgeyard dev stops its sidecar before its authority, and neither outlives it. The command that it prints
// reaches these two, also on a machine that has another installation.
// Limit: After kill -9 of forgeyard dev, both stop at the same time.
func TestDev_LeavesNoDaemonAfterKill(t *testing.T) {
	t.Parallel()
	n, s := newNewcomer(t), startService(t)
	screen := n.startDev(s)
	authority, sidecar := n.findDaemons()
	require.NoError(t, screen.Kill())
	require.True(t, authority.endsWithin(waitTimeout.Milliseconds()))
	require.True(t, sidecar.endsWithin(waitTimeout.Milliseconds()))
	n.startDev(s)
	n.requireSuccess(deploy)
}

func TestDev_EndsWhenADaemonDies(t *testing.T) {
	t.Parallel()
	n, s := newNewcomer(t), startService(t)
	for _, name := range []string{"forgeyard-authority", "forgeyard-sidecar"} {
		screen := n.startDev(s)
		n.requireSuccess(deploy)
		authority, sidecar := n.findDaemons()
		victim := map[string]daemon{"forgeyard-authority": authority, "forgeyard-sidecar": sidecar}[name]
		require.NoError(t, unix.PidfdSendSignal(victim.pidfd, unix.SIGKILL, nil, 0))
		require.EqualError(t, screen.waitForExit(), "exit status 1")
		require.Contains(t, screen.Tail(), name+" has ended (signal: killed), so the other daemon was stopped too")
		require.True(t, authority.hasEnded() && sidecar.hasEnded(), name)
	}
}

func TestDev_LeavesRunningDaemonsAlone(t *testing.T) {
	t.Parallel()
	n, s := newNewcomer(t), startService(t)
	screen := n.startDev(s)
	n.requireFailure(dev, "`forgeyard dev` runs already, with its dashboard at https://127.0.0.1:")
	n.requireSuccess(deploy)
	screen.interrupt()

	first, _ := n.openTerminal(authority)
	advice := n.requireFailure(dev, "Stop it first, or add a sidecar to it with ")
	n.openTerminal(strings.Trim(advice, "`"))
	first.interrupt()
	n.requireFailure(dev, "Stop that `forgeyard-sidecar dev` first")
}

func TestDev_PrintedCommandsBypassAnotherInstallation(t *testing.T) {
	t.Parallel()
	production, n := newNewcomer(t), newNewcomer(t)
	productionService, s := startService(t), startService(t)
	production.startDev(productionService)
	n.environ = append(n.environ,
		defaultpath.SocketVariable+"="+defaultpath.DevSocket(production.devDir()),
		defaultpath.ConfigVariable+"="+filepath.Join(production.devDir(), defaultpath.OperatorFile),
		"FORGEYARD_SIDECAR_DATA_DIR="+filepath.Dir(defaultpath.DevSocket(production.devDir())),
		"FORGEYARD_AUTHORITY_STORE_KIND=postgres")

	screen, next := n.openTerminal(dev + " --provider plans=" + s.url)
	screen.waitForText("ignoring FORGEYARD_SIDECAR_DATA_DIR")
	n.requireSuccess(replaceConfinement(next))
	export := screen.waitForText(`(?m)^  (export .*)\n`)
	n.requireSuccess(export + "; " + deploy)
	require.Len(t, s.puts, 2)
	require.Empty(t, productionService.puts)

	n.requireSuccess(export + "; forgeyard freeze acme/environment:prod --new --until 1h --reason test")
	production.requireSuccess(deploy)
}

func TestDev_SaysWhyItCannotStart(t *testing.T) {
	t.Parallel()
	n := newNewcomer(t)
	alone := n.copyPrograms("forgeyard")
	for command, want := range map[string]string{
		"PATH=" + alone + " " + dev: "Install the package forgeyard-authority",
		"HOME= " + dev:              "neither XDG_STATE_HOME nor HOME is set",
		"HOME=$HOME/" + strings.Repeat("x", 60) + " " + dev: "Set XDG_STATE_HOME to a shorter directory",
		dev + " --socket s":       "--socket has no effect",
		dev + " --provider plans": `--provider "plans": must read NAME=URL`,
	} {
		n.requireFailure(command, want)
	}
	require.NoFileExists(t, filepath.Join(n.devDir(), defaultpath.ReadyFile), "the authority was stopped again")
	n.openTerminal(alone + "/" + dev) // the daemons are in PATH
}

func TestDev_KeepsItsLogOffATerminalAndShowsAFailure(t *testing.T) {
	t.Parallel()
	n := newNewcomer(t)
	sh := n.openShell()
	const cause = `--provider "plans": must read NAME=URL`
	sh.pasteBlock("! forgeyard dev --provider plans\n", "..."+cause+"...")
	log := filepath.Join(n.devDir(), "dev.log")
	require.Contains(t, poll.ReadText(log), cause)
	sh.pasteBlock("forgeyard dev &\n", "Warnings are logged to "+log+".")
	sh.pasteBlock("kill %%; wait\n", "")
}

func TestDev_WarnsWhereConfinementIsNotAllowed(t *testing.T) {
	t.Parallel()
	exectest.NeedNamespaces(t)
	const forbid = `unshare --map-root-user sh -c 'echo 0 >/proc/sys/user/max_user_namespaces; echo 0 >/proc/sys/user/max_net_namespaces; exec "$@"' - `
	screen, _ := newNewcomer(t).openTerminal(forbid + dev) // the limits are those of the new namespace
	screen.waitForText("a run with --confine will fail here: ")
}
