package journal_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/effect"
)

func TestUnknownCause_SurvivesARestart(t *testing.T) {
	t.Parallel()
	cfg := config(t)
	j := open(t, cfg)
	begin := func(id string, cause effect.UnknownCause, repeats int) {
		e := intent(id)
		e.UnknownCause, e.Repeats = cause, repeats
		require.NoError(t, j.Begin(t.Context(), e))
	}
	begin("open", effect.CauseConnection, 0)
	begin("open request", effect.CauseOther, 0)
	begin("container", effect.CauseContainer, 0)
	begin("marked", effect.CauseConnection, 0)
	j.MarkUnknownCause("marked", effect.CauseConnectionWrite)
	j.Settle("marked", effect.Unknown, "no response", 0)
	for _, id := range []string{"unanswered", "retried"} {
		begin(id, effect.CauseOther, 0)
		j.SettleUnanswered(id, "timeout")
	}
	begin("retried", effect.CauseOther, 1)
	j.SettleUnanswered("retried", "timeout")
	require.NoError(t, j.Close())

	j = open(t, cfg)
	for id, want := range map[string]effect.UnknownCause{
		"open request": effect.CauseSidecarStop,
		"open":         effect.CauseConnectionCut, "container": effect.CauseContainer, "marked": effect.CauseConnectionWrite,
		"unanswered": effect.CauseNoResponse, "retried": effect.CauseOther,
	} {
		got, _ := j.Get(id)
		require.Equal(t, effect.Unknown, got.State, id)
		require.Equal(t, want, got.UnknownCause, id)
	}
}

func TestMarkWritesCut_SparesWhatTheJobHasGivenUp(t *testing.T) {
	t.Parallel()
	cfg, clock := still(t)
	j := open(t, cfg)
	begin := func(id string) {
		e := intent(id)
		e.UnknownCause = effect.CauseConnection
		e.StartedAt = clock.Now()
		require.NoError(t, j.Begin(t.Context(), e))
	}
	for _, id := range []string{"given up", "dies first", "dies later", "dropped", "no write"} {
		begin(id)
	}
	j.MarkWriteLeft("given up")
	clock.Advance(time.Second)
	cancel := clock.Now()
	j.MarkWriteLeft("dies first")
	j.Settle("dies first", effect.Unknown, "no response", 0)
	j.MarkUnknownCause("dropped", effect.CauseConnectionWrite)
	clock.Advance(time.Second)
	begin("cleanup")

	j.MarkWritesCut(intent("").Lease, cancel, cancel)
	j.MarkWriteLeft("dies later")
	j.MarkWriteLeft("cleanup")
	j.Settle("no write", effect.Unknown, "reset", 0)
	require.NoError(t, j.Close())

	j = open(t, cfg)
	for id, want := range map[string]effect.UnknownCause{
		"given up":   effect.CauseConnectionWrite,
		"dropped":    effect.CauseConnectionWrite,
		"cleanup":    effect.CauseConnectionWrite,
		"dies first": effect.CauseConnectionCut,
		"dies later": effect.CauseConnectionCut,
		"no write":   effect.CauseConnection,
	} {
		got, _ := j.Get(id)
		require.Equal(t, want, got.UnknownCause, id)
		require.False(t, got.WasCutByStop(), id)
	}
}
