package slowness_test

import (
	"bufio"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/e2e/internal/accept"
	"github.com/forgeyard/concurrency/e2e/internal/poll"
)

const (
	scopePrefix = "acme/environment:"
	// recordsDir has a file for each job, with a line for each step that has arrived.
	recordsDir = "/run/records"
	stopFile   = recordsDir + "/stop"
	newJob     = "new"

	// targetHost is in /etc/hosts. The sidecar lets no other name lead to its own machine.
	targetHost = "target.example.test"
	linePort   = "7000"
	// openConnection and sendLine are bash. The server sends each line back when it has recorded it.
	openConnection = `exec 3<>/dev/tcp/` + targetHost + `/` + linePort + `; `
	sendLine       = `echo "$0 $n" >&3; read -r -u 3; `
)

// scripts are the jobs that run all the time, by name. No step has a retry or a timeout.
var scripts = map[string]string{
	"session":     openConnection + repeatStep(sendLine),
	"connections": repeatStep(openConnection + sendLine + `exec 3>&-; `),
	"curl":        repeatStep(`curl -fsS -d "$0 $n" http://` + targetHost + `/; `),
	"quiet":       repeatStep(`echo "$n" >>"` + recordsDir + `/$0"; `),
}

// repeatStep returns the script of the job $0. It makes step $n every 5 s, and at its end writes how many it has made.
func repeatStep(step string) string {
	return `n=0; until [ -e ` + stopFile + ` ]; do n=$((n + 1)); ` + step + `sleep 5; done; ` + writeTotal
}

const writeTotal = `echo "$n" >"` + recordsDir + `/$0.total"`

// jobs are the confined runs of a cell.
type jobs struct {
	*team
	running map[string]*cluster.Process
}

// startTargets starts the servers that jobs write to, and no job.
func startTargets(m *team) *jobs {
	j := &jobs{team: m, running: map[string]*cluster.Process{}}
	m.mustRun(rootUser, "install", "-d", "-o", "ci", recordsDir)
	j.serveLines()
	j.serveHTTP()
	return j
}

// startJobs returns when a step of each job has arrived.
func startJobs(m *team) *jobs {
	j := startTargets(m)
	for name, script := range scripts {
		j.startJob(name, script)
	}
	j.awaitNextSteps()
	for name, job := range j.running {
		require.NotEmpty(m.t, readSteps(name), "%s has not begun: %s", name, job.Tail())
	}
	return j
}

func (j *jobs) startJob(name, script string) {
	j.running[name] = j.start(name, ciUser, "forgeyard", "run", "--confine", "--scope", scopePrefix+name, "--wait", "30m",
		"--", "bash", "-ec", script, name)
}

// startNewJob starts a job with one step. It may wait until the slowness is over.
func (j *jobs) startNewJob() { j.startJob(newJob, `n=1; `+openConnection+sendLine+writeTotal) }

func readSteps(job string) []string {
	return strings.Fields(poll.ReadText(filepath.Join(recordsDir, job)))
}

func (j *jobs) countSteps() map[string]int {
	counts := map[string]int{}
	for name := range scripts {
		counts[name] = len(readSteps(name))
	}
	return counts
}

func (j *jobs) listWithoutStepSince(before map[string]int) (names []string) {
	for name, count := range j.countSteps() {
		if count == before[name] {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

// awaitNextSteps waits until each job has made a further step, or has ended.
func (j *jobs) awaitNextSteps() {
	before := j.countSteps()
	var waiting []string
	poll.Until(waitTimeout, time.Second/4, func() bool {
		waiting = slices.DeleteFunc(j.listWithoutStepSince(before), func(name string) bool { return hasEnded(j.running[name]) })
		return len(waiting) == 0
	})
	assert.Empty(j.t, waiting, "jobs that make no step although nothing is slow")
}

// finish lets the jobs end, and returns those that fail. The next job must get the scope of each other one.
func (j *jobs) finish() (lost []string) {
	require.NoError(j.t, os.WriteFile(stopFile, nil, 0o644))
	for _, name := range slices.Sorted(maps.Keys(j.running)) {
		if err := j.awaitSuccessOf(name); err != nil {
			j.t.Logf("the job %s is lost: %v\n%s", name, err, j.running[name].Tail())
			lost = append(lost, name)
			continue
		}
		_, err := j.run(ciUser, "forgeyard", "run", "--scope", scopePrefix+name, "--wait", waitTimeout.String(), "--", "true")
		assert.NoError(j.t, err, "the next job after %s", name)
	}
	return lost
}

func (j *jobs) awaitSuccessOf(name string) error {
	job := j.running[name]
	select {
	case <-job.Gone():
	case <-time.After(waitTimeout):
		return fmt.Errorf("it has not ended after %s", waitTimeout)
	}
	if job.Err() != nil {
		return job.Err()
	}
	steps := readSteps(name)
	total := strings.TrimSpace(poll.ReadText(filepath.Join(recordsDir, name+".total")))
	isComplete := total == fmt.Sprint(len(steps))
	for i, step := range steps {
		isComplete = isComplete && step == fmt.Sprint(i+1)
	}
	if !isComplete {
		return fmt.Errorf("it has made %s steps, and these have arrived: %v", total, steps)
	}
	return nil
}

// recordStep takes the name of a job and the number of its step.
func (j *jobs) recordStep(line string) {
	name, step, _ := strings.Cut(line, " ")
	record, err := os.OpenFile(filepath.Join(recordsDir, name), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	if !assert.NoError(j.t, err) {
		return
	}
	defer record.Close()
	_, err = fmt.Fprintln(record, step)
	assert.NoError(j.t, err)
}

func (j *jobs) listen(port string) net.Listener {
	listener, err := net.Listen("tcp", "127.0.0.1:"+port)
	require.NoError(j.t, err)
	j.t.Cleanup(func() { listener.Close() })
	return listener
}

func (j *jobs) serveLines() {
	listener := j.listen(linePort)
	go accept.Serve(listener, j.recordLines)
}

func (j *jobs) recordLines(conn net.Conn) {
	lines := bufio.NewScanner(conn)
	for lines.Scan() {
		j.recordStep(lines.Text())
		fmt.Fprintln(conn, lines.Text())
	}
}

func (j *jobs) serveHTTP() {
	go http.Serve(j.listen("80"), http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		body, err := io.ReadAll(r.Body)
		if err == nil {
			j.recordStep(string(body))
		}
	}))
}
