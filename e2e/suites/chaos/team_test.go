package chaos_test

import (
	"context"
	"fmt"
	"log"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/e2e/internal/fixture"
	"github.com/forgeyard/concurrency/e2e/internal/ownnet"
	"github.com/forgeyard/concurrency/e2e/internal/poll"
	"github.com/forgeyard/concurrency/e2e/internal/shortdir"
	"github.com/forgeyard/concurrency/e2e/internal/unit"
	"github.com/forgeyard/concurrency/shared/testkit/pgtest"
)

// A team's times are shorter than the installed ones. A job still outlasts a machine that freezes for five seconds.
const (
	teamTTL   = 8 * time.Second
	teamGrace = 20 * time.Second
)

const (
	teamPath         = "PATH=/run/bin:/usr/sbin:/usr/bin:/sbin:/bin"
	authorityAddress = "198.51.100.1"
	authorityDir     = "/run/authority"
	authorityConfig  = authorityDir + "/authority.yaml"

	teamTimeout  = 2 * time.Minute // for what must happen
	pollInterval = 50 * time.Millisecond
)

var runnerNames = []string{"runner-1", "runner-2", "runner-3"}

// team is the set-up of docs/team.md, on the machines of testdata/team.sh.
type team struct {
	t        *testing.T
	settings scriptSettings
	logs     string
	events   *log.Logger
	web      *recordServer

	database  *pgtest.Server // nil with the embedded store
	authority *service
	runners   []*runner
}

// runner is a machine with a network and a sidecar of its own. All its processes belong to the user ci. When it is
// lost, a new machine gets its addresses and its jobs, and joins as another node.
type runner struct {
	name    string
	number  int
	sidecar *service

	replacement sync.Mutex // held while no machine is there to start a job
	machines    int        // that have had this name
}

func startTeam(t *testing.T, settings scriptSettings) *team {
	bin := fixture.Programs(t)
	tm := &team{t: t, settings: settings, logs: shortdir.NewForLogs(t)}
	events, err := os.Create(filepath.Join(tm.logs, "events.log"))
	require.NoError(t, err)
	tm.events = log.New(events, "", log.Ltime|log.Lmicroseconds)

	ownnet.CoverFolders(t, "etc")
	tm.mustRun("sh", "testdata/team.sh", bin)
	tm.web = startRecordServer(t, tm.events)
	tm.startServer("dnsmasq", "started", "dnsmasq", "--keep-in-foreground", "--pid-file=", "--conf-file=/run/dnsmasq.conf")
	tm.startServer("sshd", "Server listening", "/usr/sbin/sshd", "-D", "-e", "-f", "/run/sshd.conf")
	tm.startAuthority()
	// One token serves all machines. It is older than each backup, so no restore loses it.
	tm.mustRun("sh", "-c", "forgeyard token create --tenant acme --uses 500 --valid-for 3h >/run/join.token")
	for i, name := range runnerNames {
		tm.joinRunner(&runner{name: name, number: i + 1})
	}
	require.True(t, tm.awaitConnected(), "a runner has not connected")
	return tm
}

// startServer returns when the log of the server has the text ready.
func (tm *team) startServer(name, ready string, args ...string) {
	server := tm.startService(tm.newCommand(name, args...))
	isReady := func() bool { return strings.Contains(poll.ReadText(server.logFile()), ready) }
	require.True(tm.t, poll.Until(teamTimeout, pollInterval, isReady), "%s does not start", name)
}

func (tm *team) startAuthority() {
	initialize := []string{
		"forgeyard-authority", "init", "--dir", authorityDir, "--data-dir", authorityDir + "/data",
		"--host", "localhost,127.0.0.1," + authorityAddress, "--user", "root",
	}
	if tm.settings.reopenAfter > 0 {
		initialize = append(initialize, "--reopen-after", tm.settings.reopenAfter.String())
	}
	if tm.settings.onPostgres {
		tm.mustRun(append(initialize, "--store", tm.startDatabase())...)
		tm.mustRun("forgeyard-authority", "migrate", "-c", authorityConfig)
	} else {
		tm.mustRun(initialize...)
	}
	if tm.settings.isControl() {
		tm.mustRun("sed", "-i", "s/reopen_covers: interruptions/reopen_covers: connections/", authorityConfig)
	}
	tm.authority = tm.startService(tm.newCommand("authority",
		"FORGEYARD_AUTHORITY_TIMING_MAX_TTL="+teamTTL.String(), "forgeyard-authority", "serve", "-c", authorityConfig))
	serves := func() bool {
		_, err := tm.run("forgeyard", "status")
		return err == nil
	}
	require.True(tm.t, poll.Until(teamTimeout, pollInterval, serves), "the authority does not start")
}

// startDatabase returns the address of an empty database.
func (tm *team) startDatabase() string {
	var err error
	tm.database, err = pgtest.New(tm.t.Context(), pgtest.Options{})
	require.NoError(tm.t, err)
	tm.t.Cleanup(tm.database.Stop)
	return tm.database.URL("postgres")
}

// installMachine gives a runner a new network, and the files of a new node.
func (tm *team) installMachine(r *runner) error {
	if _, err := tm.run("sh", "testdata/runner.sh", r.name, fmt.Sprint(r.number)); err != nil {
		return err
	}
	r.machines++
	node := fmt.Sprintf("%s-machine-%d", r.name, r.machines)
	const install = `rm -rf "$DIR"; forgeyard-sidecar init --dir "$DIR" "$@" </run/join.token; chown -R ci: "$DIR"`
	var err error
	poll.Until(teamTimeout, time.Second, func() bool { // the authority may be down
		_, err = tm.run("DIR="+r.dir(), "sh", "-ec", install, "sh",
			"--node", node, "--authority", authorityAddress, "--ca-file", authorityDir+"/ca.pem",
			"--provider", "all=connect://*")
		return err == nil
	})
	return err
}

func (tm *team) joinRunner(r *runner) {
	require.NoError(tm.t, tm.installMachine(r))
	r.sidecar = tm.startService(tm.newCommandAs(unit.FormatCommand(tm.t, unit.Sidecar, "ci"), r, r.name,
		"FORGEYARD_SIDECAR_LOCAL_SOCKET="+r.socket(),
		"FORGEYARD_SIDECAR_SESSION_TTL="+teamTTL.String(),
		"FORGEYARD_SIDECAR_SESSION_GRACE="+teamGrace.String(),
		"FORGEYARD_SIDECAR_SESSION_INTERVAL=1s",
		"FORGEYARD_SIDECAR_SESSION_UNCERTAIN_AFTER=4s",
		"FORGEYARD_SIDECAR_SESSION_KILL_GRACE=1s",
		"forgeyard-sidecar", "run", "-c", r.config()))
	tm.runners = append(tm.runners, r)
}

func (r *runner) dir() string    { return "/run/" + r.name }
func (r *runner) config() string { return r.dir() + "/sidecar.yaml" }
func (r *runner) socket() string { return r.dir() + "/sidecar.sock" }

// mark is in the environment of each process of the runner.
func (r *runner) mark() string { return "MACHINE=" + r.name }

func (r *runner) listProcesses() []int { return findProcesses("environ", r.mark()) }

// killProcesses also finds a job that is just starting, which has the mark only among its arguments.
func (r *runner) killProcesses() {
	poll.Until(teamTimeout, pollInterval, func() bool {
		pids := append(findProcesses("cmdline", r.mark()), r.listProcesses()...)
		signalAll(syscall.SIGKILL, pids...)
		return len(pids) == 0
	})
}

func (r *runner) isConnected() bool {
	ctx, cancel := context.WithTimeout(context.Background(), time.Second) // it may be paused
	defer cancel()
	local := cluster.NewLocal(r.socket())
	defer local.Close()
	status, err := local.Status(ctx)
	return err == nil && status.GetConnected()
}

// awaitConnected waits for the given runners, or else for all.
func (tm *team) awaitConnected(runners ...*runner) bool {
	if len(runners) == 0 {
		runners = tm.runners
	}
	for _, r := range runners {
		if !poll.Until(teamTimeout, 4*pollInterval, r.isConnected) {
			return false
		}
	}
	return true
}

// newCommand takes the arguments of env(1).
func (tm *team) newCommand(name string, args ...string) cluster.Command {
	prepare := func(cmd *exec.Cmd) {
		cmd.Dir = "/"
		cmd.Env = []string{teamPath}
	}
	return cluster.Command{Name: name, Path: "env", Args: args, Dir: tm.logs, Prepare: prepare}
}

// newCommandOn is newCommand for the user ci of a runner.
func (tm *team) newCommandOn(r *runner, name string, args ...string) cluster.Command {
	return tm.newCommandAs([]string{"setpriv", "--reuid=ci", "--regid=ci", "--clear-groups"}, r, name, args...)
}

// newCommandAs is newCommandOn with the command line that changes the user.
func (tm *team) newCommandAs(asUser []string, r *runner, name string, args ...string) cluster.Command {
	c := tm.newCommand(name, slices.Concat(asUser, []string{"env", "HOME=/run/home/ci", r.mark()}, args)...)
	c.Network = "/run/netns/" + r.name
	return c
}

// run runs a command as root on the authority's machine, and returns its standard output.
func (tm *team) run(args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), teamTimeout)
	defer cancel()
	var stderr strings.Builder
	cmd := exec.CommandContext(ctx, "env", args...)
	cmd.Env = []string{teamPath, "HOME=/run", "FORGEYARD_CONFIG=" + authorityDir + "/operator.yaml"}
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("%s: %w: %s", strings.Join(args, " "), err, stderr.String())
	}
	return string(out), nil
}

func (tm *team) mustRun(args ...string) {
	tm.t.Helper()
	_, err := tm.run(args...)
	require.NoError(tm.t, err)
}

// restartDelay is the RestartSec of the systemd units.
const restartDelay = 500 * time.Millisecond

// service is a program that starts again when it has ended, as under systemd.
type service struct {
	command cluster.Command
	mu      sync.Mutex // held while it may not start
	process *cluster.Process
}

func (tm *team) startService(c cluster.Command) *service {
	first, err := cluster.Start(c)
	require.NoError(tm.t, err)
	s := &service{command: c, process: first}
	ctx := tm.t.Context()
	var restarts sync.WaitGroup
	restarts.Go(func() { assert.NoError(tm.t, s.keepRunning(ctx, tm.events)) })
	tm.t.Cleanup(func() {
		restarts.Wait()
		assert.NoError(tm.t, s.currentProcess().Kill())
	})
	return s
}

func (s *service) keepRunning(ctx context.Context, events *log.Logger) error {
	for {
		p := s.currentProcess()
		select {
		case <-ctx.Done():
			return nil
		case <-p.Gone():
		}
		events.Printf("%s has ended: %v", p.Name, p.Err())
		sleep(ctx, restartDelay)
		if err := s.restart(); err != nil {
			return err
		}
	}
}

func (s *service) restart() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	p, err := cluster.Start(s.command)
	if err == nil {
		s.process = p
	}
	return err
}

func (s *service) currentProcess() *cluster.Process {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.process
}

func (s *service) pid() int { return s.currentProcess().PID() }

func (s *service) logFile() string { return s.currentProcess().Log }

// stop ends the program with a signal, and keeps it down until start is called.
func (s *service) stop(sig syscall.Signal) (start func()) {
	s.mu.Lock()
	signalAll(sig, s.process.PID())
	<-s.process.Gone()
	return s.mu.Unlock
}
