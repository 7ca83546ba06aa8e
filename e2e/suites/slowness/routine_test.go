package slowness_test

import (
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/forgeyard/concurrency/e2e/internal/poll"
	"github.com/forgeyard/concurrency/shared/testkit/pgtest"
)

const (
	routineLength = 10 * time.Minute
	// maintenanceEvery leaves time after the last step for an alert to fire.
	maintenanceEvery = 70 * time.Second
	// failoverTime is how long Patroni takes to promote a standby after a crash.
	failoverTime = 30 * time.Second
)

// ordinaryJob is something that a team does all day.
type ordinaryJob struct {
	name string
	// script is bash. $0 is a new scope, and $1 is one that stays held.
	script   string
	exitCode int
}

// cancelSoon sends SIGTERM to the command that follows it, and exits with 124.
const cancelSoon = "timeout --foreground 2 "

var ordinaryJobs = []ordinaryJob{
	{"deployment", `forgeyard run --confine --scope "$0" --wait 2m -- curl -fsS -d "deployment 1" http://` + targetHost, 0},
	{"failing command", `forgeyard run --scope "$0" --wait 2m -- false`, 1},
	{"cancel while it runs", cancelSoon + `forgeyard run --confine --scope "$0" --wait 2m -- sleep 60`, 124},
	{"cancel while it waits", cancelSoon + `forgeyard run --scope "$1" --wait 2m -- true`, 124},
	{"busy scope", `forgeyard run --scope "$1" -- true`, 113},
	{"wait that times out", `forgeyard run --scope "$1" --wait 1s -- true`, 113},
	{"other tenant", `forgeyard run --scope other/environment:prod -- true`, 117},
}

func TestRoutine_FiresNoCriticalAlert(t *testing.T) {
	if !isLongForm() {
		t.Skip("takes ten minutes: set LONG=1")
	}
	needPrometheus(t)
	runIsolated(t, "jobs\tended otherwise\tcritical alerts: firing\tpending", []isolatedCase{{name: "ten-minutes", run: playRoutine}})
}

func playRoutine(t *testing.T, bin string) string {
	f := startFleet(t, bin, byBothNames, noDisk)
	standby, err := pgtest.New(t.Context(), pgtest.Options{Basebackup: f.postgres})
	require.NoError(t, err)
	t.Cleanup(standby.Stop)
	startTargets(f.team)
	f.awaitScrapes()

	began := time.Now()
	var rounds, surprises int
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	running.Go(func() { rounds, surprises = f.runOrdinaryJobs(began.Add(routineLength)) })
	maintenance := []func(){
		func() { f.restartReplica(f.replicas[0]) },
		func() { f.restartReplica(f.replicas[1]) },
		func() { f.restartSidecarOf(f.runner) },
		func() { f.restartSidecarOf(f.bystander) },
		f.restartPostgres,
		func() { f.failOverTo(standby) },
	}
	for i, step := range maintenance {
		waitUntil(t, began.Add(time.Duration(i+1)*maintenanceEvery))
		step()
	}
	running.Wait()

	f.awaitScrapes()
	f.mustRun(ciUser, "forgeyard", "run", "--scope", scopePrefix+"last", "--wait", waitTimeout.String(), "--", "true")
	assert.False(t, hasEnded(f.bystanderJob), "the long job is lost: %s", f.bystanderJob.Tail())
	fired := f.listPastCriticalAlerts("firing")
	assert.Empty(t, fired, "critical alerts")
	return fmt.Sprintf("%d\t%d\t%v\t%v", rounds*len(ordinaryJobs), surprises, fired, f.listPastCriticalAlerts("pending"))
}

// runOrdinaryJobs counts as a surprise each job with another exit code than usual, as it may have during a restart.
func (f *fleet) runOrdinaryJobs(until time.Time) (rounds, surprises int) {
	asUsual := map[string]int{}
	for time.Now().Before(until) && f.t.Context().Err() == nil {
		rounds++
		for i, job := range ordinaryJobs {
			script := fmt.Sprintf(`%s; [ $? = %d ]`, job.script, job.exitCode)
			newScope := fmt.Sprintf("%sjob-%d-%d", scopePrefix, rounds, i)
			_, err := f.run(ciUser, "bash", "-c", script, newScope, scopePrefix+f.bystanderJob.Name)
			if err != nil {
				f.t.Logf("%s, at %s: %v", job.name, time.Now().Format(time.TimeOnly), err)
				surprises++
				continue
			}
			asUsual[job.name]++
		}
	}
	for _, job := range ordinaryJobs {
		assert.Greater(f.t, asUsual[job.name], rounds*3/4, "%s seldom ends with %d", job.name, job.exitCode)
	}
	return rounds, surprises
}

func (f *fleet) restartSidecarOf(r *runner) {
	f.terminate(r.sidecar)
	f.startSidecarOf(r)
}

// restartPostgres makes a fast shutdown, as `pg_ctl restart` does.
func (f *fleet) restartPostgres() {
	pid := f.postgres.PID()
	require.NoError(f.t, unix.Kill(pid, unix.SIGINT))
	hasStopped := poll.Until(waitTimeout, time.Second/10, func() bool { return unix.Kill(pid, 0) != nil })
	require.True(f.t, hasStopped, "Postgres does not stop")
	require.NoError(f.t, f.postgres.Start(f.t.Context()))
}

// failOverTo crashes the primary. The relays stand in for HAProxy.
func (f *fleet) failOverTo(standby *pgtest.Server) {
	require.NoError(f.t, standby.CaughtUp(f.t.Context(), f.postgres))
	f.postgres.Kill()
	waitUntil(f.t, time.Now().Add(failoverTime))
	require.NoError(f.t, standby.Promote(f.t.Context()))
	for _, r := range f.replicas {
		r.databaseLink.Target(fmt.Sprint("127.0.0.1:", standby.Port))
	}
}
