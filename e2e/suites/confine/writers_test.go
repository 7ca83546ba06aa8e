package confine_test

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/e2e/internal/daemons"
	"github.com/forgeyard/concurrency/e2e/internal/ownnet"
	"github.com/forgeyard/concurrency/e2e/internal/poll"
)

// This file has the table of the ways to hold a scope without a flag, and of the ways to write.

const datagramAddress = "192.0.2.10:8126"

// deployScript writes in each way. With FREEZES it then stops itself, and writes again when it wakes. It uses no DNS
// name, because a frozen run would fail the lookup.
const deployScript = `cd "$JOB_FOLDER"
write() {
	timeout $2 curl -sS -o /dev/null -d $1 192.0.2.10; echo "TCP: $?"
	echo $1 >/dev/udp/192.0.2.10/8126; echo "UDP: $?"
	timeout $2 docker volume create $1 >/dev/null; echo "Docker: $?"
	timeout $2 psql -d postgres -c "insert into t values ('$1')"; echo "Postgres: $?"
}
write healthy-$JOB_NAME 120 >result 2>&1
if [ -n "$FREEZES" ]; then
	echo $$ >pid.new; mv pid.new pid
	kill -STOP $$
	write stale-$JOB_NAME $FREEZES >stale-result 2>&1
	touch tried
fi
`

const actionWorkflow = `on: push
jobs:
  deploy:
    runs-on: self-hosted
    steps:
      - uses: actions/checkout@v4
      - uses: ./github-action
        with: {scope: "%s"}
      - run: bash /srv/deploy.sh
`

const componentPipeline = `include:
  - local: gitlab/templates/job.yml
    inputs: {name: deploy, scope: "%s", script: [bash /srv/deploy.sh]}
`

// holdingWay is a row of the table.
type holdingWay struct {
	name string
	kind string
	// prepare returns the command line of a job that runs deployScript under the scope.
	prepare func(j *job, scope string) string
	// isUnfenced marks the control, which shows that each column notices a stale write.
	isUnfenced bool
}

func listHoldingWays() []holdingWay {
	run := func(flags string) func(*job, string) string {
		return func(_ *job, scope string) string {
			return fmt.Sprintf("forgeyard run %s --scope %s -- bash /srv/deploy.sh", flags, scope)
		}
	}
	return []holdingWay{
		{name: "run", kind: "environment", prepare: run("")},
		{name: "device", kind: "device", prepare: run("")},
		{name: "Action", kind: "environment", prepare: func(j *job, scope string) string {
			j.createRepository("github-action", ".github/workflows/deploy.yml", fmt.Sprintf(actionWorkflow, scope))
			return "act -P self-hosted=-self-hosted --no-cache-server --action-offline-mode --container-daemon-socket -"
		}},
		{name: "component", kind: "environment", prepare: func(j *job, scope string) string {
			j.createRepository("gitlab", ".gitlab-ci.yml", fmt.Sprintf(componentPipeline, scope))
			return "gitlab-ci-local --force-shell-executor deploy"
		}},
		{name: "lock-only", kind: "environment", prepare: run("--lock-only"), isUnfenced: true},
	}
}

// createRepository makes the job's repository, with one folder of deploy/ and one file.
func (j *job) createRepository(folder, name, text string) {
	repository := filepath.Join(j.folder, "repo")
	require.NoError(j.t, os.CopyFS(filepath.Join(repository, folder), os.DirFS("../../../deploy/"+folder)))
	file := filepath.Join(repository, name)
	require.NoError(j.t, os.MkdirAll(filepath.Dir(file), 0o755))
	require.NoError(j.t, os.WriteFile(file, []byte(text), 0o644))
	const commit = `cd "$0"; git init -q -b main; git add .; git -c user.name=test -c user.email=test@example.com commit -qm job`
	j.run("sh", "-ec", commit, repository)
}

// writerJob is a job of a row.
type writerJob struct {
	*job
	holdingWay
	scope string
}

// startWriter runs the job as an ordinary user who may use Docker. freezes is the value of FREEZES.
func (m *machine) startWriter(t *testing.T, way holdingWay, freezes string) writerJob {
	j := m.newJob(t)
	scope := fmt.Sprintf("acme/%s:%s", way.kind, j.name)
	command := way.prepare(j, scope)
	j.run("sh", "-ec", `mkdir -p "$0/repo"; chown -R ci "$0"`, j.folder)
	variables := []string{
		"env", "-C", j.folder + "/repo", "HOME=" + j.folder, "PATH=/srv/node:" + path + ":/srv/runners/bin", "ACT_DISABLE_VERSION_CHECK=1",
		"JOB_FOLDER=" + j.folder, "JOB_NAME=" + j.name, "FREEZES=" + freezes,
	}
	args := slices.Concat(asUser().groups, variables, strings.Fields(command))
	j.Process = j.start(cluster.Command{Name: j.name, Path: "env", Args: args})
	return writerJob{j, way, scope}
}

func (j *job) readFile(name string) string { return poll.ReadText(filepath.Join(j.folder, name)) }

// signalForgeyard signals each `forgeyard` of the job. That of the Action descends from no process of the runner.
func (j *job) signalForgeyard(signal syscall.Signal) {
	folders, _ := filepath.Glob("/proc/[0-9]*") // the pattern is valid
	count := 0
	for _, folder := range folders {
		isOfJob := strings.Contains(poll.ReadText(folder+"/environ"), "JOB_FOLDER="+j.folder+"\x00")
		if isOfJob && poll.ReadText(folder+"/comm") == "forgeyard\n" {
			pid, _ := strconv.Atoi(filepath.Base(folder)) // the kernel has named it
			_ = syscall.Kill(pid, signal)                 // it may have ended
			count++
		}
	}
	if signal == syscall.SIGSTOP {
		require.NotZero(j.t, count, "the job has no forgeyard to freeze: %s", j.Tail())
	}
}

// wakeScript returns when the script has tried its stale writes.
func (j *job) wakeScript() {
	pid, err := strconv.Atoi(strings.TrimSpace(j.readFile("pid")))
	require.NoError(j.t, err, j.Tail())
	require.NoError(j.t, syscall.Kill(pid, syscall.SIGCONT))
	j.awaitFile("tried")
}

// installRunners gives the user ci act, gitlab-ci-local and Node.js.
func (m *machine) installRunners() {
	const runners = "../../../bin/runners"
	if _, err := os.Stat(runners + "/bin/act"); err != nil {
		skipUnlessCI(m.t, "act")
	}
	node, err := exec.LookPath("node")
	if err != nil {
		skipUnlessCI(m.t, "node")
	}
	const install = `mkdir /srv/runners /srv/node; mount --bind "$0" /srv/runners; touch /srv/node/node; mount --bind "$1" /srv/node/node`
	m.run("sh", "-ec", install, runners, node)
	require.NoError(m.t, os.WriteFile("/srv/deploy.sh", []byte(deployScript), 0o644))
}

// collectDatagrams returns a function that lists all that were sent before its call.
func (m *machine) collectDatagrams() (list func() string) {
	c, err := ownnet.OpenIn(serverNetwork, func() (net.PacketConn, error) { return net.ListenPacket("udp", datagramAddress) })
	require.NoError(m.t, err)
	m.t.Cleanup(func() { c.Close() })
	return sync.OnceValue(func() string {
		m.run("bash", "-c", "echo last >/dev/udp/"+strings.Replace(datagramAddress, ":", "/", 1))
		var all string
		packet := make([]byte, 100)
		for !strings.HasSuffix(all, "last\n") {
			n, _, err := c.ReadFrom(packet)
			require.NoError(m.t, err)
			all += string(packet[:n])
		}
		return all
	})
}

// enterMachineWithAllServers has real servers behind the usual sockets of Docker and Postgres.
func enterMachineWithAllServers(t *testing.T) *machine {
	m := enterBareMachine(t, append(dockerPrograms(), "runuser", "jq", "git"))
	if m == nil {
		return nil
	}
	m.installRunners()
	m.run("forgeyard-authority", "init", "--user", "root")
	// The lease of a device that needs a reset would outlast its frozen runner by the grace.
	m.run("sed", "-i", `s|rules: .*|rules: [{match: "acme/device:*", on_unclean_end: free}]|`, authorityConfig)
	m.startAuthority()
	m.joinSidecar(nil)
	m.run("sh", "-ec", daemons.PreparePostgres)
	m.startLocalPostgres()
	m.run("runuser", "-u", "postgres", "--", "psql", "-c", createUsers)
	m.startDocker()
	m.run("sh", "-ec", `chgrp web "$0"; ln -s "$0" /run/docker.sock`, engineSocket)
	return m
}

// freezeAndReplace freezes the jobs with their sidecar until their leases have ended. Their scripts wake first.
func (m *machine) freezeAndReplace(jobs []writerJob) {
	for _, j := range jobs {
		j.awaitFile("pid")
		require.False(m.t, j.hasEnded(), j.Tail())
	}
	for _, j := range jobs {
		j.signalForgeyard(syscall.SIGSTOP)
	}
	require.NoError(m.t, m.sidecar.Pause())
	for _, j := range jobs {
		m.forceRelease(j.scope)
	}
	hasNoLease := func() bool { return !strings.Contains(m.run("forgeyard", "leases"), ":job-") }
	require.True(m.t, poll.Until(waitTimeout, 25*pollInterval, hasNoLease), "the leases have not ended")
	var woken sync.WaitGroup
	for _, j := range jobs {
		woken.Go(j.wakeScript)
	}
	woken.Wait()
	for _, j := range jobs {
		j.signalForgeyard(syscall.SIGCONT)
	}
	require.NoError(m.t, m.sidecar.Resume())
	for _, j := range jobs {
		j.waitUntil("the job has ended", j.hasEnded)
	}
}

func TestWriters_NoneGoesAroundTheFence(t *testing.T) {
	m := enterMachineWithAllServers(t)
	if m == nil {
		return
	}
	listDatagrams := m.collectDatagrams()
	plain := m.startWriter(t, holdingWay{prepare: func(*job, string) string { return "bash /srv/deploy.sh" }}, "")
	plain.waitUntil("the job has ended", plain.hasEnded)
	require.Equal(t, "TCP: 0\nUDP: 0\nDocker: 0\nINSERT 0 1\nPostgres: 0\n", plain.readFile("result"))

	var frozen []writerJob
	for _, way := range listHoldingWays() {
		t.Run(way.name+"/healthy", func(t *testing.T) {
			j := m.startWriter(t, way, "")
			j.waitUntil("the job has ended", j.hasEnded)
			require.NoError(t, j.Err(), j.Tail())
			require.Equal(t, plain.readFile("result"), j.readFile("result"))
			j.requireNextJobExits(j.scope, 0)
		})
		patience := "2"
		if way.isUnfenced {
			patience = "120"
		}
		frozen = append(frozen, m.startWriter(t, way, patience))
	}
	m.freezeAndReplace(frozen)

	landed := map[string]string{
		"TCP":      strings.Join(m.servers.takeEvents(), "\n"),
		"UDP":      listDatagrams(),
		"Docker":   m.run("docker", "volume", "ls", "--quiet"),
		"Postgres": m.run("psql", "-d", "postgres", "-Atc", "select v from t"),
	}
	for _, j := range frozen {
		for column, writes := range landed {
			t.Run(j.holdingWay.name+"/"+column, func(t *testing.T) {
				require.Contains(t, j.readFile("stale-result"), column+": ", "the script has not tried it: %s", j.Tail())
				require.Regexp(t, `healthy-`+j.job.name+`\b`, writes)
				if j.isUnfenced {
					require.Regexp(t, `stale-`+j.job.name+`\b`, writes)
				} else {
					require.NotRegexp(t, `stale-`+j.job.name+`\b`, writes)
				}
			})
		}
	}
}
