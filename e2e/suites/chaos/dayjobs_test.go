package chaos_test

import (
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"syscall"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/forgeyard/concurrency/e2e/internal/poll"
)

const (
	// dayWait is the --wait of a job. It outlasts the longest fault and the timed block after it.
	dayWait = 90 * time.Second
	// keeperWait outlasts the waits of all jobs before the keeper, so that the long keep also begins on one full scope.
	keeperWait = 2 * dayWait
	// pipelineKeep ends the keep of a pipeline whose deployment has died after its release.
	pipelineKeep = 20 * time.Second
	// keeperAttempts limits the deployments that try to begin the long keep, because a fault can end one.
	keeperAttempts = 5
	// failedExitCode is that of a script that fails for a reason of its own.
	failedExitCode = 7
)

// keptService is the one that is kept for half of the day.
var keptService = formatService(0)

// runStatus is what the judges read of a --status-file.
type runStatus struct {
	Reason    string    `json:"reason"`
	Cause     string    `json:"cause"`
	Detail    string    `json:"detail"`
	KeptUntil time.Time `json:"kept_until"`
}

// dayResult is a job of the day that has ended.
type dayResult struct {
	jobResult
	plan   dayJob
	status runStatus
}

// hasSucceeded is false for a command that has exited with 0 at a cancel. The detail then says so.
func (r dayResult) hasSucceeded() bool { return r.exitCode == 0 && r.status.Detail == "" }

func (r dayResult) hasKept() bool { return !r.status.KeptUntil.IsZero() }

// dayLoad starts each job when it is due, however many others still wait.
type dayLoad struct {
	*scriptLoad
	settings daySettings

	resultsMu sync.Mutex
	results   []dayResult
}

// runPlan returns when the last job has ended.
func (l *dayLoad) runPlan() {
	ctx := l.team.t.Context()
	for _, j := range planDay(l.settings.seed, l.settings.length) {
		l.workers.Go(func() {
			sleep(ctx, j.due)
			result := l.run(j)
			if result.hasKept() {
				l.testOwnBuild(j)
			}
		})
	}
	sleep(ctx, l.settings.length/10)
	l.keepForHalfOfTheDay()
	l.workers.Wait()
}

// testOwnBuild runs two tests beside the keep of a deployment, and gives the scope back.
func (l *dayLoad) testOwnBuild(deployment dayJob) {
	var tests sync.WaitGroup
	for i, part := range []string{"api", "ui"} {
		test := dayJob{
			role:     pipelineTest,
			machine:  (deployment.machine + 1 + i) % len(runnerNames),
			services: deployment.services,
			build:    deployment.build,
			lineage:  deployment.lineage + "/" + part,
			way:      "tcp",
			records:  3,
		}
		tests.Go(func() { l.run(test) })
	}
	tests.Wait()
	l.giveBack(deployment)
}

// giveBack tries again until the runner and the authority respond.
func (l *dayLoad) giveBack(deployment dayJob) {
	socket := l.team.runners[deployment.machine].socket()
	scope := l.settings.listScopes(deployment)[0]
	isGivenBack := poll.Until(teamTimeout, pauseAfterFailure, func() bool {
		_, err := l.team.run("forgeyard", "give-back", "--socket", socket, "--scope", scope, "--lineage", deployment.lineage)
		l.team.events.Printf("give-back of %s, error: %v", deployment.lineage, err)
		return err == nil
	})
	assert.True(l.team.t, isGivenBack, deployment.lineage)
}

// keepForHalfOfTheDay is a person whose deployment fails, and who deploys a fix much later.
func (l *dayLoad) keepForHalfOfTheDay() {
	j := dayJob{role: keepingDeployment, services: []string{keptService}, way: "http", records: 2}
	for attempt := range keeperAttempts {
		j.machine = attempt % len(runnerNames)
		j.lineage = fmt.Sprint("kim-", attempt)
		if l.run(j).hasKept() {
			break
		}
		l.giveBack(j) // the run may have died after its release
	}
	sleep(l.team.t.Context(), l.settings.length/2)
	j.role = continuingDeployment
	l.run(j)
	l.giveBack(j) // a fault may have ended that run before its grant
}

// repairServices deploys a new build to each of the services.
func (l *dayLoad) repairServices(services []string) {
	const newestBuild = 1_000_000
	for _, service := range services {
		l.run(dayJob{role: repairDeployment, services: []string{service}, build: newestBuild, way: "tcp", records: 1})
	}
}

func (l *dayLoad) run(plan dayJob) dayResult {
	t := l.team.t
	r := l.team.runners[plan.machine]
	spec := jobSpec{
		name:    l.newJobName(string(plan.role)),
		runner:  r.name,
		scope:   l.settings.listScopes(plan)[0],
		shape:   plainJob,
		way:     plan.way,
		records: plan.records,
		isTest:  plan.isTest(),
	}
	j, err := l.startJob(r, spec, l.settings.formatCommand(spec.name, plan))
	if !assert.NoError(t, err) {
		return dayResult{}
	}
	if plan.cancelAfter > 0 {
		cancel := time.AfterFunc(plan.cancelAfter, func() { _ = j.run.Signal(syscall.SIGTERM) }) // it may have ended
		defer cancel.Stop()
	}
	limit := time.AfterFunc(plan.longestWait()+teamTimeout, func() {
		t.Errorf("%s hangs:\n%s", spec.name, j.run.Tail())
		assert.NoError(t, j.run.Kill())
	})
	defer limit.Stop()

	result := dayResult{jobResult: l.awaitJob(j), plan: plan}
	if text := poll.ReadText(formatStatusPath(spec.name)); text != "" { // a run that was killed early has none
		assert.NoError(t, json.Unmarshal([]byte(text), &result.status), spec.name)
	}
	l.resultsMu.Lock()
	defer l.resultsMu.Unlock()
	l.results = append(l.results, result)
	return result
}

func formatStatusPath(job string) string { return "/run/home/ci/" + job + ".json" }

// listScopes returns the scopes that a job asks for.
func (s daySettings) listScopes(j dayJob) []string {
	switch {
	case s.hasOneScope:
		return []string{stagingScope}
	case s.without == withoutSetsAndOrdinals:
		return j.services[:1]
	}
	return j.services
}

// formatCommand returns arguments of env(1).
func (s daySettings) formatCommand(name string, j dayJob) []string {
	line := []string{
		fmt.Sprint("EXIT_CODE=", j.plannedExitCode()),
		"forgeyard", "run", "--confine", "--by", name, "--wait", j.longestWait().String(), "--status-file", formatStatusPath(name),
	}
	for _, scope := range s.listScopes(j) {
		line = append(line, "--scope", scope)
	}
	if j.lineage != "" {
		line = append(line, "--lineage", j.lineage)
	}
	if s.hasOrdinals() && j.hasOrdinal() {
		line = append(line, "--ordinal", strconv.Itoa(j.build))
	}
	script := []string{"--", "/run/bin/deploy.sh", name, j.way, strconv.Itoa(j.records), j.services[0]}
	return slices.Concat(line, flagsByRole[j.role], script)
}

var flagsByRole = map[dayRole][]string{
	rollbackDeployment:   {"--operation", "rollback"},
	pipelineDeployment:   {"--keep-for", pipelineKeep.String()},
	keepingDeployment:    {"--keep-for", "1h", "--keep-despite-failure"},
	continuingDeployment: {"--if-kept"},
	plainTest:            {"--shared"},
	pipelineTest:         {"--shared", "--if-kept"},
}

// hasOrdinal is false for the person who keeps a service, because they deploy no build of the pipelines.
func (j dayJob) hasOrdinal() bool { return !j.isTest() && j.build > 0 }

func (j dayJob) longestWait() time.Duration {
	if j.role == keepingDeployment {
		return keeperWait
	}
	return dayWait
}

func (j dayJob) plannedExitCode() int {
	if j.role == keepingDeployment {
		return failedExitCode
	}
	return 0
}
