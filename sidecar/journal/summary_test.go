package journal_test

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/sidecar/journal"
)

// leaveUnknown records n unknown effects without a key, and offers each to Summarize.
func leaveUnknown(j *journal.Journal, prefix string, n int) {
	for i := range n {
		e := intent(fmt.Sprintf("%s%04d", prefix, i))
		e.Key = ""
		j.Leave(e, "500")
		j.Summarize(e.ID)
	}
}

func findSummary(t *testing.T, j *journal.Journal) effect.Effect {
	t.Helper()
	for _, e := range j.Left("L", 1000) {
		if e.Safety == effect.ManualOnly && e.State == effect.Unknown {
			return e
		}
	}
	require.Fail(t, "the lease has no summary")
	return effect.Effect{}
}

func TestSummarize_BoundsUnknownEffectsAndKeepsTheLeaseUnclean(t *testing.T) {
	t.Parallel()
	cfg := config(t)
	j := open(t, cfg)
	leaveUnknown(j, "a", 3000)
	require.Len(t, j.List(journal.Filter{Left: true}), 101)
	last, _ := j.Get("a2999")
	require.Equal(t, effect.Unknown, last.Observed, "nobody has seen its outcome")
	require.Contains(t, last.Reason, findSummary(t, j).ID)

	for i := range 100 {
		j.Reconcile(fmt.Sprintf("a%04d", i), effect.Succeeded, "a retry")
	}
	require.NoError(t, j.Close())
	_, unknown := open(t, cfg).Counts("L")
	require.Equal(t, 1, unknown, "the summary outlasts the listed effects and a restart")
}

func TestSummarize_ReplacesAResolvedSummary(t *testing.T) {
	t.Parallel()
	j := open(t, config(t))
	leaveUnknown(j, "a", 101)
	first := findSummary(t, j)
	j.Reconcile(first.ID, effect.Failed, "checked")
	leaveUnknown(j, "b", 1)
	require.NotEqual(t, first.ID, findSummary(t, j).ID)
}

func TestSummarize_KeepsAnEffectWithAKey(t *testing.T) {
	t.Parallel()
	j := open(t, config(t))
	leaveUnknown(j, "a", 101)
	j.Leave(intent("keyed"), "500")
	require.False(t, j.Summarize("keyed"))
	e, _ := j.Get("keyed")
	require.Equal(t, effect.Unknown, e.State)
}

func TestLeave_KeepsWorkThatMayStillRunInEitherOrder(t *testing.T) {
	t.Parallel()
	for _, causes := range [][]effect.UnknownCause{
		{"", effect.CauseEndNotSeen},
		{effect.CauseEndNotSeen, ""},
	} {
		j := open(t, config(t))
		for _, cause := range causes {
			e := intent("work")
			e.UnknownCause = cause
			j.Leave(e, "lost")
		}
		got, _ := j.Get("work")
		require.Equal(t, effect.CauseEndNotSeen, got.UnknownCause)
	}
}
