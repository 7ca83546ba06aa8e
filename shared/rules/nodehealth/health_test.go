package nodehealth_test

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/nodehealth"
)

func noon() time.Time { return time.Date(2026, 1, 1, 12, 0, 0, 0, time.UTC) }

// stalled is the report of a process that was paused for 5 s, at each of these ages.
func stalled(observed time.Duration, ages ...time.Duration) nodehealth.Report {
	r := nodehealth.Report{Place: "eu-west-2c", Observed: observed, UncertainAfter: 9 * time.Second}
	for _, ago := range ages {
		r.Uncertain = append(r.Uncertain, nodehealth.Past{Ago: ago, Lasted: 5 * time.Second, Cause: nodehealth.StoodStill})
	}
	return r
}

func TestAReportIsPlacedOnTheClockOfTheStore(t *testing.T) {
	t.Parallel()
	h := nodehealth.Health{}.Merge(stalled(3*time.Hour, 2*time.Hour, time.Minute), noon())
	require.Equal(t, "eu-west-2c", h.Place)
	require.Equal(t, []nodehealth.Period{{Start: noon().Add(-time.Minute), Lasted: 5 * time.Second, Cause: nodehealth.StoodStill}}, h.Uncertain)
}

func TestARepeatedReportAddsNothing(t *testing.T) {
	t.Parallel()
	h := nodehealth.Health{}.Merge(stalled(time.Hour, time.Minute), noon())
	delayed := noon().Add(time.Minute + 700*time.Millisecond)
	again := h.Merge(stalled(time.Hour+time.Minute, 2*time.Minute), delayed)
	require.Len(t, again.Uncertain, 1)
	require.Equal(t, again, again.Merge(stalled(time.Hour), delayed.Add(-time.Second)), "an older report that another replica writes late")
	require.Empty(t, again.Merge(stalled(time.Hour), delayed.Add(-time.Hour/2)).Uncertain, "after the clock was set back, reports count again")
}

func TestThePeriodsOfAFormerProcessStay(t *testing.T) {
	t.Parallel()
	h := nodehealth.Health{}.Merge(stalled(time.Hour, time.Minute), noon())
	h = h.Merge(stalled(time.Minute, 10*time.Second), noon().Add(2*time.Minute))
	require.Len(t, h.Uncertain, 2)
	require.Equal(t, noon().Add(-time.Minute), h.Uncertain[0].Start)
}

func TestWhatANodeSendsIsBounded(t *testing.T) {
	t.Parallel()
	r := stalled(time.Hour, slices.Repeat([]time.Duration{time.Minute}, 1000)...)
	r.Place = "a\x1b[2J"
	r.Host = "a\x00"
	r.Renewal = nodehealth.Renewal{Usual: -1, Slowest: -2}
	r.Uncertain = append(r.Uncertain,
		nodehealth.Past{Ago: 30 * time.Second, Cause: "a\nb"},
		nodehealth.Past{Ago: time.Second, Lasted: 100 * time.Hour}, nodehealth.Past{Ago: -time.Hour}, nodehealth.Past{Ago: time.Second, Lasted: -1})
	h := nodehealth.Health{}.Merge(r, noon())
	require.Empty(t, h.Place+h.Host)
	require.Zero(t, h.Renewal)
	require.Len(t, h.Uncertain, nodehealth.MaxPeriods)
	require.Equal(t, nodehealth.Period{Start: noon().Add(-30 * time.Second), Cause: nodehealth.OtherCause}, h.Uncertain[nodehealth.MaxPeriods-1])
}

func TestTheConditionOfANode(t *testing.T) {
	t.Parallel()
	renewed := func(ago time.Duration) lease.Session {
		return lease.Session{ID: "S1", TTL: 15 * time.Second, ExpiresAt: noon().Add(15*time.Second - ago)}
	}
	reported := func(r nodehealth.Report, ago time.Duration) nodehealth.Health {
		return nodehealth.Health{}.Merge(r, noon().Add(-ago))
	}
	slow, impatient := stalled(time.Hour, time.Minute), stalled(time.Hour)
	slow.Renewal.Usual, impatient.UncertainAfter = time.Second, 4*time.Second
	for _, c := range []struct {
		health  nodehealth.Health
		session lease.Session
		want    nodehealth.Condition
	}{
		{nodehealth.Health{}, lease.Session{}, nodehealth.Stopped},
		{nodehealth.Health{}, renewed(8 * time.Second), nodehealth.Well},
		{nodehealth.Health{}, renewed(9 * time.Second), nodehealth.Uncertain},
		{reported(impatient, 0), renewed(4 * time.Second), nodehealth.Uncertain},
		{reported(slow, 0), renewed(15 * time.Second), nodehealth.Silent},
		{reported(slow, 0), renewed(0), nodehealth.Slow},
		{reported(stalled(time.Hour, 20*time.Minute, time.Minute), 0), renewed(0), nodehealth.Flapping},
		{reported(stalled(time.Hour, 20*time.Minute, time.Minute), 50*time.Minute), renewed(0), nodehealth.Recovered},
		{reported(stalled(time.Hour, 20*time.Minute, time.Minute), time.Hour), renewed(0), nodehealth.Well},
	} {
		require.Equal(t, c.want, c.health.Assess(c.session, noon()).Condition, "%+v", c)
	}
	require.Equal(t, 8*time.Second, nodehealth.Health{}.Assess(renewed(8*time.Second), noon()).RenewedAgo)
}

func TestFailoversDoNotMakeANodeFlap(t *testing.T) {
	t.Parallel()
	r := stalled(time.Hour, 30*time.Minute, 20*time.Minute, time.Minute)
	r.Uncertain[0].Cause, r.Uncertain[2].Cause = nodehealth.Failover, nodehealth.Failover
	st := nodehealth.Health{}.Merge(r, noon()).Assess(lease.Session{ID: "S", TTL: 15 * time.Second, ExpiresAt: noon().Add(15 * time.Second)}, noon())
	require.Equal(t, nodehealth.Recovered, st.Condition)
	require.Len(t, st.Uncertain, 3)
}

func assessRenewed(h nodehealth.Health, now time.Time) nodehealth.Status {
	return h.Assess(lease.Session{ID: "s", TTL: time.Minute, ExpiresAt: now.Add(time.Minute)}, now)
}

func TestAssess_NamesWhatFailsJobs(t *testing.T) {
	t.Parallel()
	for want, r := range map[nodehealth.Condition]nodehealth.Report{
		nodehealth.DiskFull:    {DiskFull: true, RestartCause: nodehealth.AfterCrash},
		nodehealth.DiskFailing: {DiskFailing: true},
		nodehealth.WrongClock:  {ClockAhead: new(11 * time.Minute)},
		nodehealth.Crashed:     {RestartCause: "of a later release"},
		nodehealth.Stalled:     {RestartCause: nodehealth.AfterStall},
		nodehealth.Rebooted:    {RestartCause: nodehealth.AfterReboot},
	} {
		status := assessRenewed(nodehealth.Health{}.Merge(r, noon()), noon())
		require.Equal(t, want, status.Condition)
		require.Contains(t, status.Fault.Describe("n1"), "ode n1 ")
		require.Contains(t, nodehealth.Conditions(), want)
	}
}

func TestAssess_ARestartFadesByItself(t *testing.T) {
	t.Parallel()
	crash := nodehealth.Report{RestartCause: nodehealth.AfterCrash, Process: 1}
	h := nodehealth.Health{}.Merge(crash, noon())
	h = h.Merge(crash, noon().Add(time.Second))
	h = h.Merge(nodehealth.Report{}, noon().Add(time.Minute))
	require.Len(t, h.Restarts, 1, "a repeated report adds none, and a clean restart hides none")
	after := func(d time.Duration) nodehealth.Status { return assessRenewed(h, noon().Add(d)) }
	require.Equal(t, nodehealth.Crashed, after(4*time.Minute).Condition)
	require.Equal(t, nodehealth.Recovered, after(6*time.Minute).Condition)
	require.Equal(t, nodehealth.Well, after(2*time.Hour).Condition)
	require.Len(t, after(23*time.Hour).Restarts, 1)
	require.Empty(t, after(25*time.Hour).Restarts)

	for range 100 {
		crash.Process++
		h = h.Merge(crash, noon().Add(time.Minute))
	}
	require.Len(t, h.Restarts, nodehealth.MaxPeriods)
	require.Equal(t, nodehealth.Crashed, after(time.Hour).Condition, "repeated crashes count for longer")
	require.Equal(t, nodehealth.Well, after(2*time.Hour).Condition)
}
