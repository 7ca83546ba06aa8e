package packages_test

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
)

const thisAction = "../../../deploy/github-action"

// The parts share their machines, because a boot takes longer than a job.
func TestJobsOfAnOrdinaryUser(t *testing.T) {
	requireSystemd(t, "sshd", "node")
	if !rerunInNamespaces(t) {
		return
	}
	f := startFleet(t, distDir(t), thisAction)
	t.Run("endings", func(t *testing.T) {
		for name, e := range endings {
			t.Run(name, func(t *testing.T) {
				t.Parallel()
				e.play(f.inTest(t))
			})
		}
	})
	for name, restart := range restarts {
		t.Run(name, func(t *testing.T) {
			f := f.inTest(t)
			stubborn := f.startWork(byAction, newScope("custom"), stubbornWork)
			f.requireJobsOutlast(func() { restart(f) })
			stubborn.requireStopAtForceRelease()
		})
	}
	t.Run("no job reads the environment of the unit", func(t *testing.T) { f.inTest(t).requireHiddenEnvironment() })
}

// ending is one way in which a job ends, with what follows.
type ending struct {
	by      holder
	kind    string // of the scope. An environment can be blocked, and a custom scope is free at once
	command string
	end     func(*job)

	exitCode int
	result   string
	then     aftermath
}

// aftermath is what the next job meets.
type aftermath int

const (
	free aftermath = iota
	blocked
	replaced // the next job has ended this one
)

func succeed(j *job)     { j.finishWork(0) }
func fail(j *job)        { j.finishWork(3) }
func terminate(j *job)   { j.signal("TERM", "job.pid") }
func interrupt(j *job)   { j.signal("INT", "job.pid") }
func killJob(j *job)     { j.signal("KILL", "job.pid") }
func killCommand(j *job) { j.signal("KILL", "work.pid") }
func replace(j *job)     { j.startNext("--mode cancel-previous").requireExit(0) }

// killRunner also ends the step, which the end of its job does not.
func killRunner(j *job) {
	killJob(j)
	killCommand(j)
}

var endings = map[string]ending{
	"run succeeds":                {byRun, "environment", work, succeed, 0, "succeeded", free},
	"run fails":                   {byRun, "environment", work, fail, 3, "failed", free},
	"run is cancelled":            {byRun, "environment", work, terminate, 143, "failed", blocked},
	"run is killed":               {byRun, "environment", work, killJob, exitKilled, "", blocked},
	"run loses its command":       {byRun, "environment", work, killCommand, exitKilled, "failed", blocked},
	"run is released":             {byRun, "environment", stubbornWork, (*job).forceRelease, exitLost, "", blocked},
	"run is released, free":       {byRun, "custom", stubbornWork, (*job).forceRelease, exitLost, "", free},
	"run is replaced":             {byRun, "workflow-group", work, replace, exitReplaced, "failed", replaced},
	"action succeeds":             {byAction, "environment", work, succeed, 0, "succeeded", free},
	"action fails":                {byAction, "environment", work, fail, 1, "failed", free},
	"action is cancelled":         {byAction, "environment", work, interrupt, 1, "", blocked},
	"action loses its runner":     {byAction, "environment", work, killRunner, exitKilled, "", blocked},
	"action is released":          {byAction, "environment", stubbornWork, (*job).forceRelease, 1, "", blocked},
	"action is released, free":    {byAction, "custom", stubbornWork, (*job).forceRelease, 1, "", free},
	"action is replaced":          {byAction, "workflow-group", work, replace, 1, "failed", replaced},
	"fenced step succeeds":        {byRunInAction, "environment", work, succeed, 0, "succeeded", free},
	"fenced step is cancelled":    {byRunInAction, "environment", work, interrupt, 1, "", blocked},
	"fenced step loses its lease": {byRunInAction, "environment", stubbornWork, (*job).forceRelease, 1, "", blocked},
}

func (e ending) play(f fleet) {
	j := f.startWork(e.by, newScope(e.kind), e.command)
	switch e.then {
	case replaced:
		e.end(j)
	case blocked:
		e.end(j)
		j.runner.awaitCondition(j.formatHasStopped())
		f.second.asUser("ci").awaitCondition(fmt.Sprintf("forgeyard run --scope %s -- true; test $? = %d", j.scope, exitBlocked))
	case free:
		next := j.queueNext()
		e.end(j)
		next.requireExit(0)
	}
	j.requireExit(e.exitCode)
	require.Equal(f, e.result, j.readLease().Marks["result"])
	if e.command == stubbornWork {
		require.Equal(f, "TERM", j.readFile("signals"), "one TERM comes before the KILL")
	}
}

var restarts = map[string]func(fleet){
	"restart of the authority": func(f fleet) { f.authority.runScript("systemctl restart forgeyard-authority") },
	"crash of the authority":   func(f fleet) { f.authority.runScript(formatCrash("forgeyard-authority")) },
	"restart of the sidecars":  func(f fleet) { f.runOnRunners("systemctl restart forgeyard-sidecar") },
	"crash of the sidecars":    func(f fleet) { f.runOnRunners(formatCrash("forgeyard-sidecar")) },
}

// formatCrash returns a script that kills a service, and waits until systemd has started it again.
func formatCrash(unit string) string {
	return fmt.Sprintf(`show() { systemctl show --value --property "$1" %s; }
		killed=$(show InvocationID)
		kill -s KILL "$(show MainPID)"
		until [ "$(show InvocationID)" != "$killed" ] && [ "$(show SubState)" = running ]; do sleep 0.1; done`, unit)
}

// requireJobsOutlast lets something happen while a run and an Action hold scopes, and other jobs wait for them.
func (f fleet) requireJobsOutlast(incident func()) {
	f.Helper()
	run := f.startWork(byRun, newScope("environment"), work)
	action := f.startWork(byAction, newScope("environment"), work)
	nextOf := map[*job]*job{run: run.queueNext(), action: action.queueNext()}
	incident()
	for j, next := range nextOf {
		j.finishWork(0)
		j.requireExit(0)
		next.requireExit(0)
		require.Equal(f, "succeeded", j.readLease().Marks["result"])
	}
}

// requireStopAtForceRelease is for a job of the Action.
func (j *job) requireStopAtForceRelease() {
	j.Helper()
	next := j.queueNext()
	j.forceRelease()
	next.requireExit(0)
	j.requireExit(1)
}

// requireHiddenEnvironment watches each process of the unit from its start. The first one that shows the secret must
// be the control.
func (f fleet) requireHiddenEnvironment() {
	search := f.startJob(f.first, "", "/opt/jobs/node /opt/jobs/find-secret.mjs")
	search.runner.awaitCondition("test -e " + search.dir + "/searching")
	f.first.runScript(`printf '[Service]\nEnvironment=SECRET=swordfish\n' >/etc/systemd/system/forgeyard-sidecar.service.d/secret.conf
		systemctl daemon-reload
		for _ in 1 2 3; do
			systemctl restart forgeyard-sidecar
			for _ in 1 2 3 4 5; do systemctl reload forgeyard-sidecar; done
		done`)
	for _, file := range []string{"/proc/$(systemctl show --value --property MainPID forgeyard-sidecar)/mem", "/etc/forgeyard/sidecar.yaml"} {
		require.Contains(f, f.first.failScript(1, "runuser -u ci -- head -c 1 "+file), "Permission denied")
	}
	f.startJob(f.first, "", "env SECRET=swordfish sleep 300")
	search.requireExit(0)
	require.Equal(f, "sleep 300", search.readFile("log"))
}
