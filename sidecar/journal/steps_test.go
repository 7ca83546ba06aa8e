package journal_test

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/sidecar/journal"
)

func beginForSteps(t *testing.T, j *journal.Journal, steps effect.Steps, isStream bool) {
	t.Helper()
	e := intent("01")
	e.Steps = steps
	e.Stream = isStream
	require.NoError(t, j.Begin(t.Context(), e))
}

func hasUnknownAttempt(t *testing.T, j *journal.Journal, step effect.Step) bool {
	t.Helper()
	left, err := j.FindUnknownAttempt(t.Context(), "L", step)
	require.NoError(t, err)
	return left != nil
}

func TestFindUnknownAttempt_OutlastsARestart(t *testing.T) {
	t.Parallel()
	cfg := config(t)
	j := open(t, cfg)
	beginForSteps(t, j, "apply deploy", false)
	kill(t, j, cfg)
	j = open(t, cfg)
	require.True(t, hasUnknownAttempt(t, j, "deploy"))
	require.False(t, hasUnknownAttempt(t, j, "cleanup"))
	require.Nil(t, j.FindKilledAttempt("L", "deploy"), "it is a call")
	left, err := j.FindUnknownAttempt(t.Context(), "another lease", "deploy")
	require.NoError(t, err)
	require.Nil(t, left)

	j.Reconcile("01", effect.Failed, "it is not there")
	require.False(t, hasUnknownAttempt(t, j, "deploy"))
}

func TestFindUnknownAttempt_WaitsForARequestInFlight(t *testing.T) {
	t.Parallel()
	for _, outcome := range []effect.State{effect.Succeeded, effect.Unknown} {
		t.Run(string(outcome), func(t *testing.T) {
			j := open(t, config(t))
			beginForSteps(t, j, "deploy", false)
			require.False(t, hasUnknownAttempt(t, j, "cleanup"), "another step does not wait")
			ended, cancel := context.WithCancel(t.Context())
			cancel()
			_, err := j.FindUnknownAttempt(ended, "L", "deploy")
			require.ErrorIs(t, err, context.Canceled)

			go j.Settle("01", outcome, "", 0)
			require.Equal(t, outcome == effect.Unknown, hasUnknownAttempt(t, j, "deploy"))
		})
	}
}

func TestFindUnknownAttempt_KeepsTheStepOfAnEffectThatAnotherOneRepeats(t *testing.T) {
	t.Parallel()
	j := open(t, config(t))
	for _, step := range []effect.Steps{"deploy", "repair"} {
		beginForSteps(t, j, step, false)
		j.Settle("01", effect.Unknown, "", 0)
	}
	require.True(t, hasUnknownAttempt(t, j, "deploy"))
	require.True(t, hasUnknownAttempt(t, j, "repair"))
}

func TestEndStep_DecidesWhichStreamsCount(t *testing.T) {
	t.Parallel()
	succeeded := lease.JobResult{Status: lease.JobSucceeded}
	cancelled := lease.JobResult{Interruption: lease.JobCancelled}
	staysOpen := func(*journal.Journal) {}
	retract := func(j *journal.Journal) { j.RetractStreams("L", time.Unix(2, 0), time.Unix(2, 0), "cancelled") }
	leaveWrite := func(j *journal.Journal) { j.MarkWriteLeft("01") }
	cut := func(j *journal.Journal) { j.Settle("01", effect.Unknown, "cut", 0) }
	reset := func(j *journal.Journal) {
		j.MarkJudgedByJob("01", "another hold")
		cut(j)
	}
	for name, c := range map[string]struct {
		steps         effect.Steps
		before, after func(*journal.Journal)
		result        lease.JobResult
		isRefused     bool
	}{
		"open after a failure":        {"deploy", staysOpen, staysOpen, lease.JobResult{}, false},
		"open at a cancel":            {"deploy", retract, staysOpen, cancelled, true},
		"open with a write left":      {"deploy", leaveWrite, staysOpen, succeeded, true},
		"older, and open at a cancel": {"", retract, staysOpen, cancelled, true},
		"retracted for another step":  {"", retract, staysOpen, lease.JobResult{}, false},
		"older, and not retracted":    {"", staysOpen, cut, cancelled, false},
		"older, and cut before":       {"", cut, staysOpen, cancelled, false},
		"reset before a failure":      {"deploy", reset, staysOpen, lease.JobResult{}, true},
		"reset before a success":      {"deploy", reset, staysOpen, succeeded, false},
		"cut before a success":        {"deploy", cut, staysOpen, succeeded, true},
		"cut after a success":         {"deploy", staysOpen, cut, succeeded, false},
	} {
		t.Run(name, func(t *testing.T) {
			j := open(t, config(t))
			beginForSteps(t, j, c.steps, true)
			c.before(j)
			j.EndStep("L", "deploy", c.result)
			c.after(j)
			require.Equal(t, c.isRefused, hasUnknownAttempt(t, j, "deploy"))
		})
	}
}
