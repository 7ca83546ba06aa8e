package clients_test

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/internal/poll"
)

// frozenRound is what the servers have seen of jobs that woke after their successors.
type frozenRound struct {
	cells         []string
	staleJobs     int  // whose version has landed
	staleRequests int  // writes of any kind at the gateway
	staleSession  bool // a statement has landed over a connection from before the freeze
}

// frozenJob is a job whose machine stops just before its write.
type frozenJob struct {
	*scriptJob
	tool           tool
	scope, version string
	script         []int // the processes of the command
	run            []int // `forgeyard run` and its own children
	sentBeforeWake int
}

// awaitWake is a line of shell that waits for wakeScript.
const awaitWake = `echo >"$JOB/idle"; read -r line <"$JOB/wake"`

// freezeNode stops a sidecar with one job of each tool, until the leases have expired and successors have
// deployed on another node. Then the jobs wake before their runs and the sidecar, which is the worst order.
func (m *machine) freezeNode(f *fleet, name string, flags ...string) frozenRound {
	sidecar := f.startNode(m, name, defaultSession)
	flags = append(flags, "--socket", sidecar.Socket)
	var scripts []*frozenJob
	for _, tool := range scriptTools() {
		scripts = append(scripts, m.startIdleJob(tool, name, flags, joinLines(awaitWake, "./"+tool.script+` "$1"`)))
	}
	session := m.startIdleJob(tool{name: "session", script: "migrate.sh", target: database{}}, name, flags,
		`psql "host=db.example.com user=deploy dbname=shop sslmode=verify-full" -c '\! `+awaitWake+`' -f "migrations/$1.sql"`)
	jobs := append(slices.Clone(scripts), session)

	for _, job := range jobs {
		job.freeze()
	}
	require.NoError(m.t, sidecar.Pause())
	m.deploySuccessors(name, jobs)

	writesBefore := m.api.countWrites()
	for _, job := range jobs {
		job.wakeScript()
	}
	for _, job := range jobs {
		job.awaitAttempt()
	}
	require.NoError(m.t, sidecar.Wake(m.t.Context()))
	for _, job := range jobs {
		signalAll(m, job.run, syscall.SIGCONT)
	}
	for _, job := range jobs {
		job.requireExit(exitLost)
	}

	round := frozenRound{staleRequests: m.api.countWrites() - writesBefore, staleSession: session.hasLanded()}
	for _, job := range scripts {
		cell := "blocked, no stale write"
		if job.hasLanded() {
			cell = "blocked, STALE WRITE"
			round.staleJobs++
		}
		round.cells = append(round.cells, cell)
	}
	return round
}

// deploySuccessors waits until the leases have expired, and reopens their scopes as an operator would.
func (m *machine) deploySuccessors(round string, jobs []*frozenJob) {
	for _, job := range jobs {
		require.Equal(m.t, "blocked", m.scopeState(job.scope))
	}
	m.runShell("forgeyard reopen 'acme/environment:" + round + "-*' --seen 'the machine is frozen'")
	// A pattern skips a scope with an open connection, which the authority knows of if a heartbeat came in time.
	if session := jobs[len(jobs)-1]; m.scopeState(session.scope) == "blocked" {
		m.reopenAsPrinted(session.scope)
	}
	suffix := round + "-successor"
	var successors []*scriptJob
	for _, job := range jobs {
		successors = append(successors, m.startDeploy(job.scope, job.tool, job.tool.versionName(suffix)))
	}
	for i, job := range jobs {
		successors[i].requireExit(0)
		require.True(m.t, job.tool.target.hasLanded(m, job.tool.versionName(suffix)))
	}
}

// startIdleJob returns when the command has reached awaitWake. Its version is in $1. The job stays
// after the command, so that its run learns of the loss first.
func (m *machine) startIdleJob(tool tool, round string, flags []string, command string) *frozenJob {
	job := &frozenJob{tool: tool, scope: tool.scopeName(round), version: tool.versionName(round + "-stale")}
	tool.target.prepare(m, job.version)
	job.scriptJob = m.startJob(job.scope, joinLines(
		"set -- "+job.version,
		`mkfifo "$JOB/wake"; exec 3<>"$JOB/wake"`,
		command,
		`echo >"$JOB/ended"; read -r line <&3`,
	), flags...)
	job.waitUntil("the job is idle", func() bool { return job.hasReached("idle") })
	return job
}

func (j *frozenJob) hasReached(step string) bool {
	return poll.ReadText(filepath.Join(j.dir, step)) != ""
}

func (j *frozenJob) hasLanded() bool { return j.tool.target.hasLanded(j.m, j.version) }

func (j *frozenJob) freeze() {
	all := listProcessTree(j.PID())
	j.script = j.scriptProcesses()
	j.run = slices.DeleteFunc(slices.Clone(all), func(pid int) bool { return slices.Contains(j.script, pid) })
	signalAll(j.m, all, syscall.SIGSTOP)
	j.m.t.Cleanup(func() {
		if !isClosed(j.Gone()) {
			signalAll(j.m, all, syscall.SIGCONT)
		}
	})
}

func (j *frozenJob) wakeScript() {
	j.sentBeforeWake = j.countSentPackets()
	require.NoError(j.m.t, os.WriteFile(filepath.Join(j.dir, "wake"), []byte("\n"), 0o600))
	signalAll(j.m, j.script, syscall.SIGCONT)
}

// awaitAttempt returns when the script has ended, or waits for its frozen run to take what it has sent.
func (j *frozenJob) awaitAttempt() {
	j.waitUntil("the script has tried to deploy", func() bool {
		return j.hasReached("ended") || j.countSentPackets() > j.sentBeforeWake
	})
}

// countSentPackets counts the datagrams and the TCP segments with data that a confined job has sent.
// It is 0 for any other job, whose network the test shares.
func (j *frozenJob) countSentPackets() int {
	process := fmt.Sprintf("/proc/%d", j.script[0])
	theirs, err := os.Readlink(process + "/ns/net")
	require.NoError(j.m.t, err)
	ours, err := os.Readlink("/proc/thread-self/ns/net")
	require.NoError(j.m.t, err)
	if theirs == ours {
		return 0
	}
	return readCounter(j.m.t, process+"/net/snmp", "OutDatagrams") + readCounter(j.m.t, process+"/net/netstat", "TCPOrigDataSent")
}

// readCounter reads a file of the kernel in which a line of names comes before each line of numbers.
func readCounter(t *testing.T, file, name string) int {
	t.Helper()
	rows := strings.Split(poll.ReadText(file), "\n")
	for i, row := range rows {
		if column := slices.Index(strings.Fields(row), name); column >= 0 {
			count, err := strconv.Atoi(strings.Fields(rows[i+1])[column])
			require.NoError(t, err)
			return count
		}
	}
	t.Fatalf("%s has no counter %s", file, name)
	return 0
}
