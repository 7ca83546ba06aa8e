package nodehealth_test

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/nodehealth"
)

func atSecond(second int64) time.Time { return time.Unix(1_000_000+second, 0) }

func assessAt(h nodehealth.Health, second int64) nodehealth.Status {
	const ttl = 15 * time.Second
	return h.Assess(lease.Session{ID: "s", TTL: ttl, ExpiresAt: atSecond(second).Add(ttl)}, atSecond(second))
}

func TestAssess_Conflict(t *testing.T) {
	t.Parallel()
	type refusal struct {
		at, expiresAt int64
		session       string
	}
	clone := []refusal{{0, 15, "a"}, {3, 18, "a"}}
	for name, c := range map[string]struct {
		refusals []refusal
		now      int64
		want     nodehealth.Condition
	}{
		"one refusal":                       {clone[:1], 5, nodehealth.Well},
		"a clone":                           {clone, 5, nodehealth.CannotRunJobs},
		"a clone that has just stopped":     {clone, 303, nodehealth.CannotRunJobs},
		"a clone that has stopped long ago": {clone, 304, nodehealth.Well},
		"the clone has taken the session":   {[]refusal{{0, 15, "a"}, {3, 18, "a"}, {200, 215, "b"}}, 400, nodehealth.CannotRunJobs},
		"a quick reboot":                    {[]refusal{{0, 10, "a"}, {3, 10, "a"}, {6, 10, "a"}}, 20, nodehealth.Well},
		"two quick reboots":                 {[]refusal{{0, 10, "a"}, {60, 70, "b"}}, 80, nodehealth.Well},
		"a reboot long after a clone":       {[]refusal{{0, 15, "a"}, {3, 18, "a"}, {900, 910, "a"}}, 920, nodehealth.Well},
	} {
		t.Run(name, func(t *testing.T) {
			var h nodehealth.Health
			for _, r := range c.refusals {
				conflict := nodehealth.Conflict{Session: r.session, ExpiresAt: atSecond(r.expiresAt), JobError: "refused"}
				h = h.Merge(nodehealth.Report{Conflict: conflict}, atSecond(r.at))
				h = h.Merge(nodehealth.Report{UncertainAfter: 9 * time.Second}, atSecond(r.at+1))
			}
			require.Equal(t, c.want, assessAt(h, c.now).Condition)
		})
	}
}

func TestMerge_ConflictKeepsTheReportOfTheNode(t *testing.T) {
	t.Parallel()
	reported := nodehealth.Health{}.Merge(nodehealth.Report{Host: "original", DiskFull: true}, atSecond(0))

	h := reported.Merge(nodehealth.Report{Conflict: nodehealth.Conflict{Session: "a"}}, atSecond(1))

	h.Conflict = nodehealth.Conflict{}
	require.Equal(t, reported, h)
}

func TestAssess_JobErrorEndsWithAStartOrWithTime(t *testing.T) {
	t.Parallel()
	failed := nodehealth.Health{}.Merge(nodehealth.Report{JobError: "--confine: denied", JobErrorAgo: 10 * time.Second}, atSecond(10))
	started := failed.Merge(nodehealth.Report{}, atSecond(20))

	status := assessAt(failed, 300)

	require.Equal(t, nodehealth.CannotRunJobs, status.Condition)
	require.Equal(t, "--confine: denied", status.Fault.JobError)
	require.Contains(t, status.Fault.Advice, "--confine: denied")
	require.Equal(t, nodehealth.Well, assessAt(failed, 301).Condition)
	require.Equal(t, nodehealth.Well, assessAt(started, 20).Condition)
}

func TestMerge_JobErrorIsShortAndPrintable(t *testing.T) {
	t.Parallel()
	h := nodehealth.Health{}.Merge(nodehealth.Report{JobError: "\x00\n\x1b[2J" + strings.Repeat("é", 5000)}, atSecond(0))

	require.Regexp(t, `^\\x00\\n\\x1b\[2Jé{400,500}\.\.\.$`, h.JobError)
}

func TestAssess_ClockBehind(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		behind, limit time.Duration
		want          nodehealth.Condition
	}{
		"commands pass":          {11 * time.Hour, 12 * time.Hour, nodehealth.Well},
		"commands are rejected":  {13 * time.Hour, 12 * time.Hour, nodehealth.WrongClock},
		"stored without a limit": {13 * time.Hour, 0, nodehealth.Well},
	} {
		t.Run(name, func(t *testing.T) {
			h := nodehealth.Health{}.Merge(nodehealth.Report{ClockAhead: new(-c.behind), MaxClockBehind: c.limit}, atSecond(0))
			require.Equal(t, c.want, assessAt(h, 1).Condition)
		})
	}
}

func TestAssess_ClockStepsAreNoFlapping(t *testing.T) {
	t.Parallel()
	twice := func(lasted time.Duration) nodehealth.Health {
		return nodehealth.Health{Uncertain: []nodehealth.Period{
			{Start: atSecond(0), Lasted: lasted, Cause: nodehealth.ClockEvent},
			{Start: atSecond(100), Lasted: lasted, Cause: nodehealth.ClockEvent},
		}}
	}

	require.Equal(t, nodehealth.Recovered, assessAt(twice(400*time.Millisecond), 200).Condition)
	require.Equal(t, nodehealth.Flapping, assessAt(twice(time.Minute), 200).Condition, "its machine has slept")
}
