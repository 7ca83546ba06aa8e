package journal_test

import (
	"testing"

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
		"open": effect.CauseSidecarStop, "container": effect.CauseContainer, "marked": effect.CauseConnectionWrite,
		"unanswered": effect.CauseNoResponse, "retried": effect.CauseOther,
	} {
		got, _ := j.Get(id)
		require.Equal(t, effect.Unknown, got.State, id)
		require.Equal(t, want, got.UnknownCause, id)
	}
}
