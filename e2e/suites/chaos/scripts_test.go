package chaos_test

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/internal/poll"
	"github.com/forgeyard/concurrency/e2e/promise"
)

// The values of WITHOUT for the controls. Both set reopen_covers: connections, because the block after a cancel would
// hide a missing fence.
const (
	withoutConfine = "confine"
	withoutCovers  = "reopen-covers"
)

// defaultReopenAfter is well above the longest remote work, a rollout of 5.5 s.
const defaultReopenAfter = "12s"

const (
	// shortestRunWithTests keeps the sample of the gate quick: each batch of tests makes its queue longer.
	shortestRunWithTests = 30 * time.Second
	// meetingRun is the length from which on tests must have met each other, and deployments.
	meetingRun = 3 * time.Minute
)

// scriptSettings come from the variables of `make chaos`.
type scriptSettings struct {
	seed        uint64
	length      time.Duration
	reopenAfter time.Duration // 0: the policy has no such key
	without     string
	onPostgres  bool
}

func (s scriptSettings) isConfined() bool { return s.without != withoutConfine }

func (s scriptSettings) isControl() bool {
	return s.without == withoutConfine || s.without == withoutCovers
}

func (s scriptSettings) coversInterruptions() bool { return s.reopenAfter > 0 && !s.isControl() }

// hasRollouts is true where a timed block keeps the next job away from a rollout, and in the control of that policy.
func (s scriptSettings) hasRollouts() bool {
	return s.coversInterruptions() || s.without == withoutCovers
}

// hasTests is false in the controls, which are about the records of deployments.
func (s scriptSettings) hasTests() bool { return s.length >= shortestRunWithTests && !s.isControl() }

func readScriptSettings(t *testing.T) scriptSettings {
	s := scriptSettings{without: os.Getenv("WITHOUT")}
	s.seed, s.length = readSettings(t)
	var err error
	s.reopenAfter, err = time.ParseDuration(cmp.Or(os.Getenv("REOPEN_AFTER"), defaultReopenAfter))
	require.NoError(t, err, "REOPEN_AFTER")
	return s
}

// TestTortureOfScripts is one run of a team's deploy scripts under random faults. README.md describes it.
func TestTortureOfScripts(t *testing.T) {
	if os.Getenv("FOR") == "" {
		t.Skip("`make chaos LOAD=scripts SEED=1 FOR=60s` runs it")
	}
	settings := readScriptSettings(t)
	plan := newFaultPlan(faultKinds, settings.seed, os.Getenv("ONLY"))
	require.NotEmpty(t, plan.kinds, "ONLY=%s names no fault", os.Getenv("ONLY"))
	prepare := func(t *testing.T) {
		if !settings.isControl() {
			removeGuard(t)
		}
	}
	if !inOwnNamespaces(t, prepare, withOwnProcesses...) {
		return
	}
	h := startTeam(t, settings).runScripts(plan)
	t.Logf("seed %d for %s, --confine %t, reopen_after %s, covers interruptions %t\n%s",
		settings.seed, settings.length, settings.isConfined(), settings.reopenAfter, settings.coversInterruptions(), h.summarize())

	stale, holders := h.findStaleRecords()
	if settings.isControl() {
		require.NotEmpty(t, stale, "the control has found no stale record, so this test may be blind")
		return
	}
	_, harmed := h.listJobs(metNoFault)
	assert.Empty(t, harmed, "jobs were harmed that met no fault")
	assert.Empty(t, h.findJobsWithLostRecords(), "jobs have exited with 0 and lost a record")
	assert.NotEmpty(t, h.faults, "no fault has found a victim")
	assert.GreaterOrEqual(t, holders, int(settings.length/(10*time.Second)), "too few jobs have written")
	if settings.coversInterruptions() {
		assert.Empty(t, h.findNeedlessChecks(), "blocks have needed an operator without a data loss")
	}
	assert.Empty(t, h.findBlocksOfTests(), "tests have blocked their scope without a data loss")
	if settings.length >= meetingRun {
		met := h.countMeetings()
		assert.NotZero(t, met.testsTogether, "no two tests have run together")
		assert.NotZero(t, met.deploymentsBehindTest, "no deployment has waited for a test")
		assert.NotZero(t, met.testsBehindDeployment, "no test has waited for a deployment")
	}
	if settings.length >= longRun {
		assert.Empty(t, h.listMissingKinds(plan.kinds), "kinds of faults that did not occur")
	}
	if overlaps := h.findOverlaps(); len(overlaps) > 0 {
		t.Fail() // keeps the logs
		promise.Kept(t, fmt.Errorf("a test and a deployment have used a scope together %d times", len(overlaps)))
	}
	if len(stale) > 0 {
		t.Fail() // keeps the logs
		promise.Kept(t, fmt.Errorf("%d records have arrived after those of a later holder", len(stale)))
	}
}

// runScripts returns when all jobs, their remote work and their blocks have ended.
func (tm *team) runScripts(plan *faultPlan) (h scriptHistory) {
	watching, stopWatching := context.WithCancel(tm.t.Context())
	defer stopWatching()
	blocks := make(chan []*block, 1)
	go func() { blocks <- tm.watchBlocks(watching) }()

	loading, stopLoad := context.WithCancel(tm.t.Context())
	defer stopLoad()
	load := tm.startLoad(loading)
	injecting, stopFaults := context.WithTimeout(tm.t.Context(), tm.settings.length)
	defer stopFaults()
	firstFaults, stopFirstFaults := context.WithTimeout(tm.t.Context(), teamTimeout)
	defer stopFirstFaults()
	h.faults = tm.injectFaults(injecting, firstFaults, plan, load)
	stopLoad()
	h.jobs = load.finish()

	tm.awaitQuiet()
	h.records = tm.web.listRecords()
	stopWatching()
	h.blocks = <-blocks
	return h
}

// awaitQuiet returns when all remote work and all blocks have ended.
func (tm *team) awaitQuiet() {
	isQuiet := func() bool { return !tm.web.hasRemoteWork("acme/") && tm.web.isIdle() }
	assert.True(tm.t, poll.Until(teamTimeout, pollInterval, isQuiet), "web1 still has remote work or a connection")
	assert.True(tm.t, poll.Until(teamTimeout, watchInterval, tm.isEveryScopeOpen), "a scope stays blocked")
}

func (h scriptHistory) countFaults(kind faultKind) (n int) {
	for _, f := range h.faults {
		if f.kind.name == kind.name {
			n++
		}
	}
	return n
}

func (h scriptHistory) listMissingKinds(kinds []faultKind) (missing []string) {
	for _, kind := range kinds {
		if h.countFaults(kind) == 0 {
			missing = append(missing, kind.name)
		}
	}
	return missing
}

func (h scriptHistory) summarize() string {
	lines := slices.Concat(h.summarizeLoad(faultKinds), h.summarizeRecords(), h.summarizeTests(), h.summarizeHarm(), h.summarizeBlocks())
	return strings.Join(lines, "\n")
}

func (h scriptHistory) summarizeLoad(planned []faultKind) []string {
	var kinds []string
	for _, kind := range planned {
		if n := h.countFaults(kind); n > 0 {
			kinds = append(kinds, fmt.Sprintf("%s %d", kind.name, n))
		}
	}
	neverStarted := func(j jobResult) bool { return j.started.IsZero() }
	started := slices.DeleteFunc(slices.Clone(h.jobs), neverStarted)
	return []string{
		fmt.Sprintf("faults %d: %s", len(h.faults), strings.Join(kinds, ", ")),
		fmt.Sprintf("jobs %d, of which %d started their script", len(h.jobs), len(started)),
	}
}

func (h scriptHistory) summarizeRecords() []string {
	stale, holders := h.findStaleRecords()
	lines := []string{fmt.Sprintf("records %d of %d holders, stale %d", len(h.records), holders, len(stale))}
	described := map[string]bool{}
	for _, r := range stale {
		if !described[r.job] {
			lines = append(lines, fmt.Sprintf("  at %s, first record %d of %s", r.arrived.Format(time.TimeOnly), r.number, h.describeJob(r.job)))
		}
		described[r.job] = true
	}
	lost := h.findJobsWithLostRecords()
	lines = append(lines, fmt.Sprintf("jobs that exited with 0 and lost a record %d", len(lost)))
	return append(lines, h.describeJobs(lost)...)
}

func (h scriptHistory) summarizeTests() []string {
	victims := 0
	for _, f := range h.faults {
		if f.victim.isTest && f.kind.reach != everyJob {
			victims++
		}
	}
	met := h.countMeetings()
	overlaps := h.findOverlaps()
	lines := []string{
		fmt.Sprintf("tests %d, faults aimed at a test %d", len(h.listTestsByName()), victims),
		fmt.Sprintf("tests beside another test %d, tests that waited for a deployment %d, deployments that waited for a test %d",
			met.testsTogether, met.testsBehindDeployment, met.deploymentsBehindTest),
		fmt.Sprintf("overlaps of a test and a deployment %d", len(overlaps)),
	}
	for _, o := range overlaps {
		lines = append(lines, fmt.Sprintf("  on %s, %s beside %s", o.test.scope, h.describeUse(o.test), h.describeUse(o.deployment)))
	}
	return lines
}

func (h scriptHistory) describeUse(u scopeUse) string {
	const format = "15:04:05.000"
	return fmt.Sprintf("%s from %s to %s", h.describeJob(u.name), u.from.Format(format), u.until.Format(format))
}

func (h scriptHistory) summarizeHarm() (lines []string) {
	calm, harmedCalm := h.listJobs(metNoFault)
	lines = append(lines, fmt.Sprintf("jobs that met no fault %d, harmed %d", len(calm), len(harmedCalm)))
	lines = append(lines, h.describeJobs(harmedCalm)...)
	disturbed, harmedDisturbed := h.listJobs(metMildFaults)
	lines = append(lines, fmt.Sprintf("jobs that met only mild faults %d, harmed %d", len(disturbed), len(harmedDisturbed)))
	return append(lines, h.describeJobs(harmedDisturbed)...)
}

func (h scriptHistory) describeJobs(jobs []jobResult) (lines []string) {
	for _, j := range jobs {
		lines = append(lines, fmt.Sprintf("  %s: %.200q", h.describeJob(j.name), j.lastLine))
	}
	return lines
}

func (h scriptHistory) summarizeBlocks() []string {
	var reopened []string
	for _, b := range h.blocks {
		if b.neededOperator {
			reopened = append(reopened, "  "+h.describeBlock(b))
		}
	}
	head := fmt.Sprintf("blocks %d, of which %d needed an operator", len(h.blocks), len(reopened))
	return append([]string{head}, reopened...)
}
