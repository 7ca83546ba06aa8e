package runners_test

import (
	"context"
	"flag"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v3"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/e2e/internal/fixture"
	"github.com/forgeyard/concurrency/e2e/internal/loopssh"
	"github.com/forgeyard/concurrency/e2e/internal/poll"
	"github.com/forgeyard/concurrency/e2e/internal/released"
	"github.com/forgeyard/concurrency/e2e/internal/shortdir"
	"github.com/forgeyard/concurrency/shared/testkit/exectest"
)

var withPreviousRelease = flag.Bool("previous-release", false, "run TestWays with the programs and the Action of the previous release")

const (
	startEvent = "start"
	termEvent  = "term"
	// overlapCode is the exit code of a next job that finds the command still alive.
	overlapCode      = 42
	cellPollInterval = 300 * time.Millisecond
)

// lockedWork has the file "lock" for as long as it lives. After a signal it cleans up for two seconds, in which a
// second TERM can arrive.
const lockedWork = `#!/usr/bin/env perl
sub note { open my $file, ">>", "events"; print $file "@_\n" }
$SIG{TERM} = sub { note "` + termEvent + `"; $left //= 20 };
$SIG{INT} = sub { $left //= 20 };
open LOCK, ">", "lock" or die; flock LOCK, 2;
note "` + startEvent + `";
until (-s $ENV{CODE} or not -e "lock") {
  exit 143 if defined $left and $left-- == 0;
  select undef, undef, undef, 0.1;
}
open CODE, $ENV{CODE}; exit <CODE>;
`

// serveGate runs sshd with a /run of its own. $0 is the port, $1 the programs, $2 the socket and $3 sshd. Each user
// gets a copy of the key, because ssh refuses one that others can read.
const serveGate = loopssh.SetUpScript + `
echo "SetEnv PATH=$1:/usr/bin:/bin FORGEYARD_SOCKET=$2 HOME=$PWD" >>sshd_config
echo "MaxStartups 100" >>sshd_config
echo "KexAlgorithms curve25519-sha256" >>ssh_config
sed -i 's|/key$|/key-%i|' ssh_config
for user in root ` + jobUser + `; do install -o $user -m 600 key key-$(id -u $user); done
chmod a+rx . ssh_config known_hosts
mount -t tmpfs none /run
mkdir -m 755 /run/sshd
exec "$3" -D -e -f "$PWD/sshd_config"`

// waysTeam is what all cells share.
type waysTeam struct {
	*team
	// rootRunner is the sidecar of the jobs that run as root. That of jobUser could not signal them.
	rootRunner *cluster.Sidecar
	deployDir  string
	sshScript  string
}

func newWaysTeam(t *testing.T) *waysTeam {
	exectest.NeedRoot(t, "for su and for containers")
	exectest.NeedNamespaces(t)
	m := &waysTeam{team: &team{site: &site{Stack: fixture.New(t)}}, deployDir: absolutePath(t, "deploy")}
	m.Env = []string{"PATH=" + os.Getenv("PATH")}
	m.createBin(t)
	if *withPreviousRelease {
		checkout := shortdir.New(t)
		previous, err := released.Previous(root)
		require.NoError(t, err)
		require.NoError(t, previous.CheckOut(checkout))
		m.deployDir = filepath.Join(checkout, "deploy")
		m.install(t, previousRelease)
	} else {
		m.install(t, thisRelease)
	}
	rule := map[string]any{"match": "acme/workflow-group:*", "supersede_timeout": "8s"}
	likeGroup := map[string]any{"match": "acme/environment:*", "supersede_timeout": "8s", "on_unclean_end": "free", "supersedable": true}
	m.StartAuthority(cluster.Serving{Policy: map[string]any{"version": 1, "rules": []any{rule, likeGroup}}})
	exectest.Open(t, filepath.Dir(m.Authority.CA), 0o755)
	require.NoError(t, os.Chmod(m.Authority.CA, 0o644))
	m.other = m.startNode(t, cluster.SidecarConfig{Node: "other"})
	m.team = m.withRunner(t, cluster.SidecarConfig{Session: longSession})
	asRoot := m.Clone(t)
	asRoot.Bin = filepath.Join(m.Bin, "installed")
	m.rootRunner = asRoot.StartSidecar(cluster.SidecarConfig{Node: "root-runner", Session: longSession})
	m.startGate(t)
	return m
}

// startGate lets `--via` reach the sidecar of the runner.
func (m *waysTeam) startGate(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	port := fmt.Sprint(listener.Addr().(*net.TCPAddr).Port)
	require.NoError(t, listener.Close())
	dir := shortdir.New(t)
	sshd, err := cluster.Start(cluster.Command{
		Name:    "sshd",
		Path:    fixture.FindProgram(t, "unshare"),
		Args:    []string{"--mount", "sh", "-ec", serveGate, port, m.Bin, m.runner.Socket, fixture.FindProgram(t, "sshd")},
		Dir:     dir,
		Prepare: func(cmd *exec.Cmd) { cmd.Dir = dir },
	})
	require.NoError(t, err)
	t.Cleanup(func() { _ = sshd.Kill() })
	isListening := func() bool { return strings.Contains(sshd.Tail(), "listening") }
	require.True(t, poll.Until(cellTimeout, pollInterval, isListening), sshd.Tail())
	m.sshScript = fmt.Sprintf("#!/bin/sh\nexec %s -F %s/ssh_config \"$@\"\n", fixture.FindProgram(t, "ssh"), dir)
}

// cell is one job, with a scope of its own.
type cell struct {
	t     *testing.T
	team  *waysTeam
	on    standIn
	way   way
	job   *job
	scope string
	// podGrace counts only under the Kubernetes executor.
	podGrace time.Duration
	// unseenTerms is how many TERMs the runner sends that Forgeyard cannot know of.
	unseenTerms int
}

func (m *waysTeam) newCell(t *testing.T, on standIn, w way) *cell {
	runner := m.rootRunner
	if on.name == packagedShell.name {
		runner = m.runner
	}
	own := &waysTeam{team: &team{site: &site{Stack: m.Clone(t), runner: runner, other: m.other}}, sshScript: m.sshScript}
	j := own.newJob(t)
	j.deployDir = m.deployDir
	scope := "acme/workflow-group:" + filepath.Base(j.dir)
	if w == fencedAction {
		scope = "acme/environment:" + filepath.Base(j.dir)
	}
	return &cell{t: t, team: own, on: on, way: w, job: j, scope: scope, podGrace: longPodGrace}
}

// startJob puts the line into a script, as most jobs do. So a runner that signals only its children misses it.
func (c *cell) startJob() {
	j := c.job
	line := "perl work.pl"
	switch c.way {
	case localRun:
		line = "forgeyard run --wait 10m --scope " + c.scope + " -- " + line
	case viaRun:
		line = "forgeyard run --via gate --wait 10m --scope " + c.scope + " -- " + line
	}
	j.writeFile("repo/work.pl", lockedWork)
	j.writeFile("repo/ci.sh", "set -e\n"+line+"\necho done\n")
	j.writeFile("code", "") // so that every user can read it
	require.NoError(c.t, os.Mkdir(j.path("bin"), 0o755))
	exectest.Write(c.t, j.path("bin/ssh"), []byte(c.team.sshScript))
	j.prependPath("bin")
	runShell(c.t, `chmod -R a+rwX "$1"`, j.dir)

	with := inputs{"scope": c.scope}
	grace := "-pod-grace=" + c.podGrace.String()
	script := keys{"script": "bash ci.sh"}
	switch {
	case c.way == action || c.way == fencedAction: // without exec, no signal of GitHub's runner reaches the command
		j.startWorker([]inputs{with}, "exec "+line)
	case c.way == component:
		j.startComponent(c.on.gitLab.with(grace), with, script)
	case c.way == oldComponent:
		j.startHiddenJob(c.on.gitLab.with(grace), with, script)
	case c.on.gitLab == nil:
		j.startWorker(nil, line+"\necho done")
	default:
		pipeline, err := yaml.Marshal(keys{"deploy": script})
		require.NoError(c.t, err)
		j.startOnGitLab(c.on.gitLab.with(grace), string(pipeline))
	}
}

func (c *cell) startWork() {
	if c.way == oldComponent { // a cancel signals only the script around the command
		c.podGrace = shortPodGrace
	}
	c.startJob()
	c.await("the command runs", func() bool { return c.countEvents(startEvent) > 0 })
}

func (c *cell) await(what string, isDone func() bool) {
	c.t.Helper()
	require.True(c.t, poll.Until(cellTimeout, cellPollInterval, isDone), "timeout until %s", what)
}

func (c *cell) countEvents(event string) int {
	return strings.Count(poll.ReadText(c.job.path("repo/events")), event+"\n")
}

// hasWaiter first reads the log, which is cheaper than a question to the authority.
func (c *cell) hasWaiter() bool {
	return strings.Contains(c.job.readLog(), waiting) && strings.Contains(c.team.MustRun("waiters", "--scope", c.scope), c.scope)
}

// startOnOther starts a run on another machine.
func (c *cell) startOnOther(args ...string) *job {
	j := c.team.newJob(c.t)
	return j.start(c.team.Forgeyard(), append([]string{"run", "--socket", c.team.other.Socket, "--scope", c.scope}, args...)...)
}

// startHolder ends with the cell, before the cleanup waits for the job behind it.
func (c *cell) startHolder() *job {
	holder := c.startOnOther("--", "sh", "-c", work)
	c.await("another job holds the scope", func() bool { return strings.Contains(holder.readLog(), holding) })
	context.AfterFunc(c.t.Context(), func() { holder.finishWork(0) })
	return holder
}

// startNext starts a job whose command fails while that of the cell's job is alive.
func (c *cell) startNext(wait time.Duration, flags ...string) *job {
	probe := []string{"--wait", wait.String(), "--", "flock", "--nonblock", "--conflict-exit-code", fmt.Sprint(overlapCode), c.job.path("repo/lock"), "true"}
	return c.startOnOther(append(flags, probe...)...)
}

func (c *cell) queueNext(wait time.Duration) *job {
	next := c.startNext(wait)
	c.await("the next job waits", func() bool { return strings.Contains(next.readLog(), waiting) })
	return next
}

func (c *cell) startReplacement() *job { return c.startNext(cellTimeout, "--mode", "cancel-previous") }

// forceRelease may find that a cancel has just ended the lease.
func (c *cell) forceRelease(epoch string) {
	if code, out := c.team.RunAsOperator("force-release", c.scope, "--epoch", epoch, "--reason", "test"); code != 0 {
		require.NotContains(c.t, c.team.MustRun("leases", "--scope", c.scope, "-o", "json"), epoch, out)
	}
}

func (c *cell) requireNoOverlap(next *job) {
	c.t.Helper()
	next.awaitExit() // its --wait bounds that
	code := next.cmd.ProcessState.ExitCode()
	require.NotEqual(c.t, overlapCode, code, "the next job has started beside the command")
	require.Zero(c.t, code, "the next job has not got the scope")
}

// awaitSuccess waits for the end of the job, and reports whether its runner counts it as a success.
func (c *cell) awaitSuccess() bool {
	if c.on.gitLab == nil {
		c.await("the job has ended", func() bool { return isClosed(c.job.gone) })
		return c.job.awaitExit()
	}
	c.await("the job has ended", func() bool { return strings.Contains(c.job.readLog(), "the job has ended") })
	return c.job.awaitStatus() == "success"
}

func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}
