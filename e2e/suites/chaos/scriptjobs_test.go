package chaos_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/e2e/internal/poll"
)

// The scopes that each runner asks for all the time. The policy of a workflow group is `free`.
const (
	prodScope    = "acme/environment:prod"
	stagingScope = "acme/environment:staging"
	freeScope    = "acme/workflow-group:docs"
)

var loadedScopes = []string{prodScope, stagingScope, freeScope}

// jobShape says how a job holds its scope.
type jobShape string

const (
	plainJob     jobShape = "plain"
	nestedJob    jobShape = "nested"     // inside a run with a scope of its own
	twoScopesJob jobShape = "two-scopes" // together with a workflow group
	freeJob      jobShape = "free"
)

// The ways of testdata/deploy.sh. Over ssh and in a rollout, web1 itself writes the records.
const (
	sshCommand    = "ssh-command"
	polledRollout = "rollout"
)

var (
	directWays = []string{"tcp", "one-way", "http", "https"}
	sshWays    = []string{"ssh-input", sshCommand}
)

const exitBlocked = 118

const (
	testsPerBatch = 2
	// pauseAfterFailure is needed because the next job may fail at once.
	pauseAfterFailure = 2 * time.Second
)

// jobSpec is what a job is asked to do.
type jobSpec struct {
	name    string
	runner  string
	scope   string
	shape   jobShape
	way     string
	records int
	isTest  bool // it holds its scope with --shared; any other job is a deployment
}

// drawJob gives a free scope no remote work, because that policy accepts it beside the next job.
func (s scriptSettings) drawJob(rng *rand.Rand, name, runner, scope string) jobSpec {
	spec := jobSpec{name: name, runner: runner, scope: scope, records: 4 + rng.IntN(9)}
	ways := slices.Concat(directWays, sshWays)
	if s.hasRollouts() {
		ways = append(ways, polledRollout, polledRollout)
	}
	switch scope {
	case prodScope:
		spec.shape = pick(rng, []jobShape{plainJob, plainJob, nestedJob})
	case stagingScope:
		spec.shape = twoScopesJob
	case freeScope:
		spec.shape = freeJob
		ways = directWays
	}
	spec.way = pick(rng, ways)
	return spec
}

// drawTest gives a test no remote work, because that can outlast a shared lease.
func drawTest(rng *rand.Rand, name, runner, scope string) jobSpec {
	return jobSpec{
		name:    name,
		runner:  runner,
		scope:   scope,
		shape:   pick(rng, []jobShape{plainJob, nestedJob}),
		way:     pick(rng, directWays),
		records: 4 + rng.IntN(9),
		isTest:  true,
	}
}

func pick[T any](rng *rand.Rand, from []T) T { return from[rng.IntN(len(from))] }

func (s jobSpec) commandLine(isConfined bool) []string {
	run := []string{"forgeyard", "run", "--by", s.name, "--wait", "10m"}
	line := slices.Clone(run)
	if isConfined {
		line = append(line, "--confine") // a nested run is confined by the outer one
	} else {
		run = append(run, "--lock-only")
		line = append(line, "--lock-only")
	}
	if s.shape == nestedJob {
		line = append(line, "--scope", "acme/environment:around-"+s.name, "--")
		line = append(line, run...)
	}
	line = append(line, "--scope", s.scope)
	if s.isTest {
		line = append(line, "--shared")
	}
	if s.shape == twoScopesJob {
		line = append(line, "--scope", "acme/workflow-group:staging")
	}
	return append(line, "--", "/run/bin/deploy.sh", s.name, s.way, strconv.Itoa(s.records))
}

// runningJob is a job whose `forgeyard run` has not ended.
type runningJob struct {
	jobSpec
	machine *runner
	run     *cluster.Process
	asked   time.Time
}

// scriptStart is what a script prints first.
type scriptStart struct {
	pid   int
	epoch uint64 // 0 for a test
	at    time.Time
}

func (j *runningJob) readStart() (start scriptStart, hasStarted bool) {
	for line := range strings.Lines(poll.ReadText(j.run.Log)) {
		var seconds float64
		_, err := fmt.Sscanf(line, "started %d %d %f\n", &start.pid, &start.epoch, &seconds)
		if err == nil {
			start.at = time.UnixMicro(int64(seconds * 1e6))
			return start, true
		}
	}
	return scriptStart{}, false
}

// scriptLoad keeps one deployment of each runner at each scope, and one batch of tests.
type scriptLoad struct {
	team    *team
	workers sync.WaitGroup

	mu      sync.Mutex
	count   int
	running []*runningJob
	ended   []jobResult
}

// startLoad starts no further job after the end of ctx.
func (tm *team) startLoad(ctx context.Context) *scriptLoad {
	l := &scriptLoad{team: tm}
	seeds := rand.New(rand.NewPCG(tm.settings.seed, 2))
	for _, r := range tm.runners {
		for _, scope := range loadedScopes {
			rng := rand.New(rand.NewPCG(seeds.Uint64(), 0))
			l.workers.Go(func() { l.runJobs(ctx, rng, r, scope) })
		}
	}
	if tm.settings.hasTests() {
		for _, scope := range loadedScopes {
			rng := rand.New(rand.NewPCG(seeds.Uint64(), 0))
			l.workers.Go(func() { l.runTests(ctx, rng, scope) })
		}
	}
	return l
}

func (l *scriptLoad) runJobs(ctx context.Context, rng *rand.Rand, r *runner, scope string) {
	for ctx.Err() == nil {
		exitCode, err := l.runJob(r, l.team.settings.drawJob(rng, l.newJobName("job"), r.name, scope))
		if !assert.NoError(l.team.t, err) {
			return
		}
		if exitCode != 0 {
			sleep(ctx, pauseAfterFailure)
		}
	}
}

// runTests starts the tests of a batch at once, so that no deployment comes between them in the queue.
func (l *scriptLoad) runTests(ctx context.Context, rng *rand.Rand, scope string) {
	for ctx.Err() == nil {
		var batch sync.WaitGroup
		for range testsPerBatch {
			r := pick(rng, l.team.runners)
			spec := drawTest(rng, l.newJobName("test"), r.name, scope)
			batch.Go(func() {
				exitCode, err := l.runJob(r, spec)
				hasStarted := assert.NoError(l.team.t, err)
				if !hasStarted || exitCode != 0 {
					sleep(ctx, pauseAfterFailure)
				}
			})
		}
		batch.Wait()
	}
}

func (l *scriptLoad) newJobName(prefix string) string {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.count++
	return fmt.Sprintf("%s-%d", prefix, l.count)
}

func (l *scriptLoad) runJob(r *runner, spec jobSpec) (exitCode int, _ error) {
	j, err := l.startJob(r, spec, spec.commandLine(l.team.settings.isConfined()))
	if err != nil {
		return 0, err
	}
	return l.awaitJob(j).exitCode, nil
}

// startJob takes the command line as arguments of env(1).
func (l *scriptLoad) startJob(r *runner, spec jobSpec, line []string) (*runningJob, error) {
	asked := time.Now()
	args := append([]string{"FORGEYARD_SOCKET=" + r.socket()}, line...)
	r.replacement.Lock()
	run, err := cluster.Start(l.team.newCommandOn(r, spec.name, args...))
	r.replacement.Unlock()
	if err != nil {
		return nil, err
	}
	j := &runningJob{jobSpec: spec, machine: r, run: run, asked: asked}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.running = append(l.running, j)
	return j, nil
}

func (l *scriptLoad) awaitJob(j *runningJob) jobResult {
	<-j.run.Gone()
	result := jobResult{jobSpec: j.jobSpec, asked: j.asked}
	start, _ := j.readStart()
	result.started = start.at
	result.ended = time.Now()
	result.exitCode = exitCodeOf(j.run)
	output := strings.TrimSpace(j.run.Tail())
	result.lastLine = output[strings.LastIndexByte(output, '\n')+1:]
	l.team.events.Printf("%s has ended", result)

	l.mu.Lock()
	defer l.mu.Unlock()
	l.running = slices.DeleteFunc(l.running, func(other *runningJob) bool { return other == j })
	l.ended = append(l.ended, result)
	return result
}

// exitCodeOf returns the code that a shell shows.
func exitCodeOf(p *cluster.Process) int {
	exit, hasFailed := errors.AsType[*exec.ExitError](p.Err())
	if !hasFailed {
		return 0
	}
	status := exit.Sys().(syscall.WaitStatus)
	if status.Signaled() {
		return 128 + int(status.Signal())
	}
	return status.ExitStatus()
}

func (l *scriptLoad) listRunning() []*runningJob {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.running)
}

// finish waits for the last jobs. It kills those that hang, and fails the test for each.
func (l *scriptLoad) finish() []jobResult {
	poll.Until(teamTimeout, pollInterval, func() bool { return len(l.listRunning()) == 0 })
	for _, j := range l.listRunning() {
		l.team.t.Errorf("%s still runs %s after the last fault:\n%s", j.name, teamTimeout, j.run.Tail())
		assert.NoError(l.team.t, j.run.Kill())
	}
	l.workers.Wait()
	return l.ended
}
