package chaos_test

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/promise"
)

// withoutSetsAndOrdinals is the value of WITHOUT for the control of the day. A test then holds only the scope of its
// first service, and no job has --ordinal.
const withoutSetsAndOrdinals = "sets-and-ordinals"

const (
	// busyDay is the length from which on the faults cannot cover most of the long keep.
	busyDay = 5 * time.Minute
	// promptDeployment is well below dayWait, which a deployment behind a waiting set would come close to.
	promptDeployment = 30 * time.Second
)

// daySettings come from the variables of `make chaos`.
type daySettings struct {
	scriptSettings
	hasOneScope bool
}

// hasOrdinals is false on one scope, where the build of one service would refuse those of the others.
func (s daySettings) hasOrdinals() bool { return !s.hasOneScope && s.without != withoutSetsAndOrdinals }

func readDaySettings(t *testing.T) daySettings {
	scopes := os.Getenv("SCOPES")
	require.Contains(t, []string{"", "1", "30"}, scopes, "SCOPES")
	s := daySettings{scriptSettings: readScriptSettings(t), hasOneScope: scopes == "1"}
	s.onPostgres = true
	require.True(t, s.coversInterruptions(), "the rollouts of the day need a timed block")
	return s
}

// TestDayOfThirtyServices is a company's day under random faults. README.md describes it.
func TestDayOfThirtyServices(t *testing.T) {
	if os.Getenv("FOR") == "" {
		t.Skip("`make chaos LOAD=day SEED=1 FOR=30s` runs it")
	}
	settings := readDaySettings(t)
	plan := newDayFaultPlan(settings)
	require.NotEmpty(t, plan.kinds, "ONLY=%s names no fault", os.Getenv("ONLY"))
	isControl := settings.without == withoutSetsAndOrdinals
	prepare := func(t *testing.T) {
		if !isControl {
			removeGuard(t)
		}
	}
	if !inOwnNamespaces(t, prepare, withOwnProcesses...) {
		return
	}
	h := startTeam(t, settings.scriptSettings).runDay(settings, plan)
	t.Logf("seed %d for %s, one scope %t\n%s", settings.seed, settings.length, settings.hasOneScope, h.summarizeDay(plan.kinds))
	if isControl {
		assert.NotEmpty(t, h.findTestsDuringDeployments(), "the control has found no test during a deployment")
		assert.NotEmpty(t, h.findFallenOrdinals(), "the control has found no older build after a newer one")
		return
	}
	h.checkLongKeep(t, settings)
	h.checkDay(t, settings)
}

// newDayFaultPlan replaces the restore of the embedded store by faults of Postgres. A long day has fewer faults in a
// minute than the torture of scripts, or its waits would show only outages.
func newDayFaultPlan(s daySettings) *faultPlan {
	kinds := slices.DeleteFunc(slices.Clone(faultKinds), func(k faultKind) bool { return k.name == "restore" })
	kinds = append(kinds,
		faultKind{name: "postgres-kill", weight: 2, reach: everyJob, isMild: true, lasts: shortOutage, inject: (*injection).killDatabase},
		faultKind{name: "postgres-pause", weight: 2, reach: everyJob, isMild: true, lasts: shortOutage, inject: (*injection).pauseDatabase})
	plan := newFaultPlan(kinds, s.seed, os.Getenv("ONLY"))
	plan.delay.least = max(plan.delay.least, s.length/60)
	plan.delay.most = max(plan.delay.most, s.length/15)
	return plan
}

func (in *injection) killDatabase() error {
	in.team.database.Kill()
	in.letLast()
	return in.team.database.Start(in.team.t.Context())
}

func (in *injection) pauseDatabase() error {
	in.team.database.Signal(syscall.SIGSTOP)
	in.letLast()
	in.team.database.Signal(syscall.SIGCONT)
	return nil
}

// runDay returns when all jobs and blocks have ended, and each half-deployed service has got a new build.
func (tm *team) runDay(settings daySettings, plan *faultPlan) dayHistory {
	watching, stopWatching := context.WithCancel(tm.t.Context())
	defer stopWatching()
	blocks := make(chan []*block, 1)
	go func() { blocks <- tm.watchBlocks(watching) }()

	load := &dayLoad{scriptLoad: &scriptLoad{team: tm}, settings: settings}
	injecting, stopFaults := context.WithTimeout(tm.t.Context(), settings.length)
	defer stopFaults()
	faults := make(chan []faultResult, 1)
	go func() { faults <- tm.injectFaults(injecting, injecting, plan, load.scriptLoad) }()
	load.runPlan()
	injected := <-faults

	tm.awaitQuiet()
	load.repairServices(load.collectHistory().listHalfDeployedServices())
	h := load.collectHistory()
	h.faults = injected
	stopWatching()
	h.blocks = <-blocks
	return h
}

// collectHistory must not be called while a job runs.
func (l *dayLoad) collectHistory() dayHistory {
	h := dayHistory{results: map[string]dayResult{},
		records: l.team.web.listRecords()}
	for _, r := range l.results {
		h.addResult(r)
	}
	return h
}

func (h dayHistory) checkLongKeep(t *testing.T, settings daySettings) {
	keep, hasLasted := h.findLongKeep()
	if !assert.True(t, hasLasted, "%s was not kept for half of the day", keptService) {
		return
	}
	assert.Empty(t, h.findIntruders(keep), "jobs have used the kept service")
	if settings.length >= busyDay && !settings.hasOneScope {
		asked, succeeded := h.countDeploymentsDuring(keep, promptDeployment)
		assert.Greater(t, succeeded, asked/2, "one kept service has stopped the others")
	}
}

func (h dayHistory) checkDay(t *testing.T, settings daySettings) {
	assert.NotEmpty(t, h.faults, "no fault has found a victim")
	assert.Empty(t, h.findDeadlocks(), "jobs were refused as a deadlock")
	assert.Empty(t, h.findUnexpectedEndings(), "jobs were harmed that met no fault")
	assert.Empty(t, h.findJobsWithLostRecords(), "jobs have exited with 0 and lost a record")
	assert.Empty(t, h.findWrongBuilds(), "services lack the build of their last success")
	assert.Empty(t, h.findTestsOfOtherBuilds(), "pipelines have tested another build")
	if settings.hasOrdinals() {
		assert.Empty(t, h.findFallenOrdinals(), "ordinals have fallen without a rollback")
	}
	if settings.length >= busyDay {
		for _, role := range []dayRole{plainDeployment, plainTest, pipelineTest} {
			assert.True(t, slices.ContainsFunc(h.listResults(role), dayResult.hasSucceeded), "no %s has succeeded", role)
		}
	}
	if found := h.findTestsDuringDeployments(); len(found) > 0 {
		t.Error(strings.Join(found, "\n")) // keeps the logs
		promise.Kept(t, fmt.Errorf("a test has written during a deployment of its service %d times", len(found)))
	}
	if stale, _ := h.findStaleRecords(); len(stale) > 0 {
		t.Error(strings.Join(h.summarizeRecords(), "\n"))
		promise.Kept(t, fmt.Errorf("%d records have arrived after those of a later holder", len(stale)))
	}
}

func (h dayHistory) summarizeDay(kinds []faultKind) string {
	keep, hasLasted := h.findLongKeep()
	asked, succeeded := h.countDeploymentsDuring(keep, promptDeployment)
	lines := slices.Concat(h.summarizeLoad(kinds), h.summarizeRecords(), h.summarizeBlocks())
	lines = append(lines,
		fmt.Sprintf("tests during a deployment of their service %d, deadlocks %d", len(h.findTestsDuringDeployments()), len(h.findDeadlocks())),
		fmt.Sprintf("services with a wrong build %d, after a repair of %d", len(h.findWrongBuilds()), len(h.listResults(repairDeployment))),
		fmt.Sprintf("older builds after a newer one, without a rollback %d", len(h.findFallenOrdinals())))
	if hasLasted {
		lines = append(lines, fmt.Sprintf("kept for %s; of %d deployments of other services, %d succeeded meanwhile and within %s",
			keep.until.Sub(keep.from).Round(time.Second), asked, succeeded, promptDeployment))
	}
	lines = append(lines,
		fmt.Sprintf("the waits are those of the jobs that started; a job gives up after %s", dayWait),
		summarizeWaits("deployments", h.listResults(plainDeployment, lateDeployment, rollbackDeployment, pipelineDeployment)),
		summarizeWaits("  of these, rollbacks", h.listResults(rollbackDeployment)),
		summarizeWaits("tests", h.listResults(plainTest)),
		summarizeWaits("tests beside a keep", h.listResults(pipelineTest)))
	return strings.Join(lines, "\n")
}

func summarizeWaits(title string, jobs []dayResult) string {
	var waits []time.Duration
	var succeeded, gaveUp, gaveUpOnKept, outdated int
	for _, r := range jobs {
		if r.hasSucceeded() {
			succeeded++
		}
		switch {
		case !r.started.IsZero():
			waits = append(waits, r.started.Sub(r.asked).Round(100*time.Millisecond))
		case r.isOutdated():
			outdated++
		case r.hasGivenUp():
			gaveUp++
			if slices.Contains(r.plan.services, keptService) {
				gaveUpOnKept++
			}
		}
	}
	others := len(jobs) - len(waits) - gaveUp - outdated
	text := fmt.Sprintf("%s %d: started %d, succeeded %d, gave up %d (%d needed the kept service), outdated %d, never started otherwise %d",
		title, len(jobs), len(waits), succeeded, gaveUp, gaveUpOnKept, outdated, others)
	if len(waits) == 0 {
		return text
	}
	slices.Sort(waits)
	return fmt.Sprintf("%s; wait: median %s, 95th percentile %s, longest %s", text, waits[len(waits)/2], waits[len(waits)*95/100], slices.Max(waits))
}
