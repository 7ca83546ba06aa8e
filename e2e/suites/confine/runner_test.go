package confine_test

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/e2e/internal/poll"
	"github.com/forgeyard/concurrency/e2e/internal/proctree"
	"github.com/forgeyard/concurrency/e2e/internal/standin"
	"github.com/forgeyard/concurrency/e2e/internal/unit"
)

// This file gives one job a machine of its own, starts the job as a CI system does, and interrupts it. The Action
// and the lines of the manual are real. The CI systems are imitated.

type runnerKind string

const (
	permanentRunner runnerKind = "permanent"
	hostedRunner    runnerKind = "hosted" // it has the sidecar of one job, and is deleted after that job
)

const (
	authorityAddress = "192.0.2.1"
	publicCAFile     = "/srv/ca.pem"

	// shortGrace replaces the installed two minutes, which each lost machine would add to a test.
	shortGrace = "FORGEYARD_SIDECAR_SESSION_GRACE=15s"
	// shutdownNotice is how long a hosted machine outlives a runner that has shut down.
	shutdownNotice = 8 * time.Second

	hostedSidecarConfig = `authority:
  addresses: ["` + authorityAddress + `:7400"]
  people_address: ` + authorityAddress + `:7401
  ca_file: ` + publicCAFile + `
  join_token_file: join.token
job: {enabled: true}
providers: [{name: all, url: "connect://*"}]
`
)

// runner is a machine with a network, processes and a sidecar of its own. It shares its files with the others.
type runner struct {
	*job
	kind runnerKind
	// usesActionScope lets the Action hold the scope around the run, on GitHub.
	usesActionScope bool

	system  *cluster.Process // its child is process 1
	service *cluster.Process // its child is the sidecar of a permanent runner
}

var runnerCount atomic.Int64

// installRunnerFiles puts what runners need where the user ci can read it.
func (m *machine) installRunnerFiles() {
	m.run("cp", "-r", "../../../deploy/github-action", "../runners/testdata/worker.mjs", "/etc/forgeyard/ca.pem", "/srv")
	_, err := standin.BuildGitLabRunner("/srv")
	require.NoError(m.t, err)
	m.run("chmod", "-R", "a+rX", "/srv")
}

func (m *machine) startRunner(t *testing.T, kind runnerKind) *runner {
	r := &runner{job: m.newJob(t), kind: kind}
	r.run("sh", "testdata/runner.sh", r.name, fmt.Sprint(runnerCount.Add(1)))
	r.run("install", "-d", "-o", "ci", r.dataDir())
	r.boot()
	t.Cleanup(r.powerOff)

	const createToken = "forgeyard token create --tenant acme | "
	if kind == hostedRunner {
		r.run("sh", "-ec", createToken+`install -o ci -m 600 /dev/stdin "$0/join.token"`, r.folder)
		require.NoError(t, os.WriteFile(filepath.Join(r.folder, "sidecar.yaml"), []byte(hostedSidecarConfig), 0o644))
		return r
	}
	r.run("sh", "-ec", createToken+`forgeyard-sidecar init "$@"`, "sh",
		"--dir", r.dataDir(), "--node", r.name, "--authority", authorityAddress, "--ca-file", publicCAFile,
		"--provider", "all=connect://*")
	r.run("chown", "-R", "ci", r.dataDir())
	r.startService()
	return r
}

func (r *runner) dataDir() string { return "/run/" + r.name }
func (r *runner) socket() string  { return r.dataDir() + "/sidecar.sock" }

// boot starts process 1, a shell that reaps the orphans.
func (r *runner) boot() {
	r.system = r.start(cluster.Command{
		Name:    r.name + "-system",
		Path:    "unshare",
		Args:    []string{"--pid", "--fork", "--kill-child", "--mount-proc", "bash", "-c", "sleep infinity; exit"},
		Network: "/run/netns/" + r.name,
	})
	r.awaitChild(r.initPID()) // so /proc is mounted
}

func (r *runner) initPID() int { return r.awaitChild(r.system.PID()) }

// awaitChild returns the child of a process that starts only one.
func (r *runner) awaitChild(parent int) int {
	var children []int
	hasChild := func() bool {
		children = proctree.ListChildren(parent)
		return len(children) > 0
	}
	require.True(r.t, poll.Until(waitTimeout, pollInterval, hasChild), "process %d has no child", parent)
	return children[0]
}

// powerOff first takes the link down, so that no server sees a connection close.
func (r *runner) powerOff() {
	r.run("ip", "link", "set", r.name, "down")
	select {
	case <-r.system.Gone():
	default:
		require.NoError(r.t, r.system.Kill())
	}
}

func (r *runner) reboot() {
	r.powerOff()
	r.boot()
	const changeBootID = `cat /proc/sys/kernel/random/uuid >"$0"; mount --bind "$0" /proc/sys/kernel/random/boot_id`
	r.run(r.formatEnter("sh", "-ec", changeBootID, r.dataDir()+"/boot-id")...)
	r.run("ip", "link", "set", r.name, "up")
	r.startService()
}

// formatEnter returns a command line whose child runs a command on the runner, as root.
func (r *runner) formatEnter(command ...string) []string {
	return append([]string{"nsenter", "--target", fmt.Sprint(r.initPID()), "--pid", "--mount", "--net"}, command...)
}

// formatAsUser returns a command line for the user ci. It takes the arguments of env(1).
func (r *runner) formatAsUser(args ...string) []string {
	return slices.Concat([]string{"env"}, asUser().wrapper, r.formatInFolder(args...))
}

// formatInFolder returns a command line with the folder and the variables of the job. It takes the arguments of env(1).
func (r *runner) formatInFolder(args ...string) []string {
	return append([]string{"env", "-C", r.folder, "TMPDIR=" + r.dataDir(), "FORGEYARD_SOCKET=" + r.socket(), shortGrace}, args...)
}

func (r *runner) startProcess(name string, command []string) *cluster.Process {
	return r.start(cluster.Command{Name: name, Path: "env", Args: r.formatEnter(command...)})
}

func (r *runner) startService() {
	command := r.formatInFolder("HOME=/home/ci", "FORGEYARD_SIDECAR_LOCAL_SOCKET="+r.socket(), "forgeyard-sidecar", "run", "-c", r.dataDir()+"/sidecar.yaml")
	r.service = r.startProcess(r.name+"-sidecar", unit.FormatCommand(r.t, unit.Sidecar, "ci", command...))
	r.run("forgeyard", "sidecar", "status", "--socket", r.socket(), "--wait", waitTimeout.String())
}

func (r *runner) stopService(sig syscall.Signal) {
	require.NoError(r.t, syscall.Kill(r.awaitChild(r.service.PID()), sig))
	<-r.service.Gone()
}

// findActionSidecar returns 0 if the sidecar that the Action has started is gone.
func (r *runner) findActionSidecar() int {
	for _, pid := range proctree.ListChildren(r.initPID()) {
		if strings.HasPrefix(poll.ReadText(fmt.Sprintf("/proc/%d/cmdline", pid)), "forgeyard-sidecar\x00run") {
			return pid
		}
	}
	return 0
}

func (r *runner) startOnGitHub(run string) {
	inputs := map[string]string{}
	if r.kind == hostedRunner {
		inputs["sidecar-config"] = "sidecar.yaml"
		inputs["node-prefix"] = "github-"
	}
	if r.usesActionScope {
		inputs["scope"] = r.ownScope()
		inputs["wait"] = "1h"
		inputs["for"] = "6h"
	}
	uses := []map[string]string{}
	if len(inputs) > 0 {
		uses = append(uses, inputs)
	}
	text, err := json.Marshal(uses)
	require.NoError(r.t, err)
	r.Process = r.startProcess(r.name, r.formatAsUser("node", "/srv/worker.mjs", "/srv/github-action", string(text), "exec "+run))
}

func (r *runner) startOnGitLab(run string) {
	pipeline, err := json.Marshal(map[string]any{"deploy": map[string]string{"script": r.formatScript(run)}})
	require.NoError(r.t, err)
	require.NoError(r.t, os.WriteFile(filepath.Join(r.folder, ".gitlab-ci.yml"), pipeline, 0o644))
	command := r.formatInFolder("HOME=/home/ci", "/srv/gitlab-runner", "-once", "-executor=docker", "-user=ci", "-id="+r.name)
	r.Process = r.startProcess(r.name, command)
}

func (r *runner) startOnJenkins(run string) {
	shell := r.formatAsUser("JENKINS_URL=https://ci.shop.test/", "CI_JOB_ID="+r.name, "sh", "-ec", r.formatScript(run))
	r.Process = r.startProcess(r.name, shell)
}

// formatScript returns what the manual teaches for a CI system without the Action.
func (r *runner) formatScript(run string) string {
	if r.kind == permanentRunner {
		return "exec " + run
	}
	page := poll.ReadText("../../../docs/guides/kubernetes.md")
	startSidecar := regexp.MustCompile("(?m)^DIR=[^`]*").FindString(page)
	require.Contains(r.t, startSidecar, "forgeyard-sidecar run")
	return startSidecar + run
}

// agentPID returns GitHub's worker, GitLab's runner, or the shell of Jenkins.
func (r *runner) agentPID() int { return r.awaitChild(r.PID()) }

func (r *runner) cancelOnGitHub() { require.NoError(r.t, syscall.Kill(r.agentPID(), syscall.SIGINT)) }

func (r *runner) cancelOnGitLab() { require.NoError(r.t, syscall.Kill(r.agentPID(), syscall.SIGUSR1)) }

func (r *runner) cancelOnJenkins() { proctree.AbortAsJenkins(r.agentPID()) }

// killStep kills the run, and then all processes below it.
func (r *runner) killStep() {
	for _, pid := range proctree.ListDescendants(r.agentPID()) {
		_ = syscall.Kill(pid, syscall.SIGKILL) // it may have ended
	}
}

// crashSidecar starts only a permanent sidecar again.
func (r *runner) crashSidecar() {
	if r.kind == permanentRunner {
		r.stopService(syscall.SIGKILL)
		r.startService()
		return
	}
	pid := r.findActionSidecar()
	require.NotZero(r.t, pid)
	require.NoError(r.t, syscall.Kill(pid, syscall.SIGKILL))
}

// shutDown stops GitHub's runner before the sidecar, as the systemd unit orders. A permanent runner boots again.
func (r *runner) shutDown() {
	require.NoError(r.t, syscall.Kill(r.agentPID(), syscall.SIGTERM))
	r.waitUntil("the job has ended", r.hasEnded)
	if r.kind == hostedRunner {
		poll.Until(shutdownNotice, pollInterval, func() bool { return r.findActionSidecar() == 0 })
		return
	}
	r.stopService(syscall.SIGTERM)
	r.reboot()
}
