package slowness_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/internal/freeze"
	"github.com/forgeyard/concurrency/e2e/internal/poll"
	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/nodehealth"
)

const (
	// stall is a delay that ends only with the cell's fault.
	stall     = time.Hour
	stallTime = 60 * time.Second
	// slowTime is longer than the TTL plus the grace, after which a job without renewals is lost.
	slowTime = 140 * time.Second
	// newJobAfter is when the fifth job starts. Its grant adds work for the part that is slow.
	newJobAfter = 10 * time.Second
	// provokeEvery is how often an injector makes the programs use its part.
	provokeEvery = 30 * time.Second
	// minFreeze is a pause of the test's own process that can explain the cause stood-still.
	minFreeze = 2 * time.Second
)

// cell is one step of a row.
type cell struct {
	row   row
	delay time.Duration
}

func (c cell) name() string {
	if c.delay == stall {
		return c.row.name + ",stall"
	}
	return c.row.name + "," + c.delay.String()
}

// result is what a cell has seen.
type result struct {
	delayed int      // lookups, syncs, responses or reads
	stuck   []string // jobs without a step in the second half of the slow time
	lost    []string // jobs
	blocked []string // scopes
	periods []uncertainPeriod
	freeze  time.Duration // the longest pause of the test itself. It shows a machine that is overloaded
}

const resultHeader = "delayed\tjobs stuck\tjobs lost\tscopes blocked\tlongest freeze\tuncertain"

func (r result) String() string {
	uncertain := "never"
	if len(r.periods) > 0 {
		var total time.Duration
		for _, p := range r.periods {
			total += p.lasted
		}
		uncertain = fmt.Sprintf("%d x, %.0f s: %s", len(r.periods), total.Seconds(), strings.Join(r.listCauses(), ", "))
	}
	return fmt.Sprintf("%d\t%d\t%d\t%d\t%.1f s\t%s", r.delayed, len(r.stuck), len(r.lost), len(r.blocked), r.freeze.Seconds(), uncertain)
}

func (r result) listCauses() (causes []string) {
	for _, p := range r.periods {
		causes = append(causes, string(p.cause))
	}
	slices.Sort(causes)
	return slices.Compact(causes)
}

// run needs namespaces of its own. It goes on after a failed check, so that the table has the whole result.
func (c cell) run(t *testing.T, bin string) (r result) {
	freezes := freeze.StartWatcher(t.Context())
	m := startTeam(t, bin, c.row)
	jobs := startJobs(m)
	part := c.row.injector(m)

	t.Logf("the slowness begins at %s", time.Now().Format(time.TimeOnly))
	part.setDelay(c.delay)
	r.stuck = c.waitWhileSlow(t, part, jobs)
	r.delayed = part.countDelayed()
	part.setDelay(0)

	jobs.awaitNextSteps()
	resumed := time.Now()
	r.lost = jobs.finish()
	r.blocked = m.listBlockedScopes()
	r.periods = c.awaitPeriods(m, resumed)
	r.freeze = freezes.MeasureLongest()

	assert.Positive(t, r.delayed, "the slowness has met nothing, so the cell proves nothing")
	assert.Empty(t, r.stuck, "jobs that made no step in the second half of the slow time")
	assert.Empty(t, r.lost, "jobs that were lost")
	assert.Empty(t, r.blocked, "scopes that are blocked")
	c.checkCauses(t, r)
	return r
}

// waitWhileSlow returns the jobs that are stuck. In a stall they may all be.
func (c cell) waitWhileSlow(t *testing.T, part injector, jobs *jobs) (stuck []string) {
	length := slowTime
	if c.delay == stall {
		length = stallTime
	}
	began := time.Now()
	var stepsAtHalfTime map[string]int
	for passed := time.Duration(0); passed < length; passed += time.Second {
		if passed%provokeEvery == 0 {
			part.provoke()
		}
		if passed == newJobAfter {
			jobs.startNewJob()
		}
		if passed == length/2 {
			stepsAtHalfTime = jobs.countSteps()
		}
		waitUntil(t, began.Add(passed+time.Second))
	}
	if c.delay == stall {
		return nil
	}
	return jobs.listWithoutStepSince(stepsAtHalfTime)
}

func (c cell) mustBeUncertain() bool { return c.delay == stall && c.row.stallStopsRenewals }

// awaitPeriods gives the sidecar the time to report. It does that after a heartbeat, and only if it has news.
func (c cell) awaitPeriods(m *team, resumed time.Time) (periods []uncertainPeriod) {
	waitUntil(m.t, resumed.Add(2*lease.DefaultBudget().Interval))
	poll.Until(waitTimeout, time.Second, func() bool {
		periods = m.listUncertainPeriods()
		return len(periods) > 0 || !c.mustBeUncertain()
	})
	return periods
}

func (c cell) checkCauses(t *testing.T, r result) {
	allowed := []string{string(c.row.cause)}
	if r.freeze >= minFreeze {
		allowed = append(allowed, string(nodehealth.StoodStill))
	}
	assert.Subset(t, allowed, r.listCauses(), "`nodes --health` names the wrong part")
	if c.mustBeUncertain() {
		assert.Contains(t, r.listCauses(), string(c.row.cause), "`nodes --health` does not name the stall")
	}
}

func waitUntil(t *testing.T, at time.Time) {
	require.NoError(t, clock.Wait(t.Context(), clock.System(), time.Until(at)))
}
