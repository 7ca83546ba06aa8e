package journal_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/sidecar/journal"
)

func TestRetractStreams_MakesUnknownOnlyWhatWasOpen(t *testing.T) {
	t.Parallel()
	for _, isStored := range []bool{false, true} {
		cfg, clock := still(t)
		j := open(t, cfg)
		begin := func(id string, isStream bool) {
			e := intent(id)
			e.Key, e.Stream, e.StartedAt = "", isStream, clock.Now()
			require.NoError(t, j.Begin(t.Context(), e))
		}
		for _, id := range []string{"earlier", "closed", "open", "unsent", "dialling"} {
			begin(id, true)
		}
		begin("request", false)
		j.Settle("earlier", effect.Succeeded, "", 0)
		clock.Advance(time.Second)
		cancel := clock.Now()
		clock.Advance(time.Second)
		begin("cleanup", true)
		for _, id := range []string{"closed", "request", "cleanup"} {
			j.Settle(id, effect.Succeeded, "", 0)
		}
		j.Settle("unsent", effect.Failed, "not-sent", 0)
		if isStored {
			require.NoError(t, j.Empty(t.Context()))
		}

		j.RetractStreams("another lease", cancel, cancel, "cancelled")
		require.Empty(t, j.List(journal.Filter{State: effect.Unknown}))
		j.RetractStreams(intent("").Lease, cancel, cancel, "cancelled")
		j.Settle("dialling", effect.Failed, "not-sent", 0)
		state, _ := j.Settle("open", effect.Succeeded, "", 0)
		require.Equal(t, effect.Unknown, state)
		require.Equal(t, map[string]effect.State{"closed": effect.Unknown, "open": effect.Unknown}, states(j.List(journal.Filter{Left: true})))
	}
}

func TestRetractStreams_OutlastsPruningAndARestart(t *testing.T) {
	t.Parallel()
	cfg := config(t)
	cfg.Keep = 1
	j := open(t, cfg)
	stream := intent("01")
	stream.Key, stream.Stream, stream.StartedAt = "", true, cfg.Clock.Now()
	do(t, j, stream)
	require.NoError(t, j.Empty(t.Context()))
	j.RetractStreams(stream.Lease, stream.StartedAt, stream.StartedAt, "cancelled")
	do(t, j, intent("02"))
	do(t, j, intent("03"))
	require.NoError(t, j.Close())
	require.Equal(t, map[string]effect.State{"01": effect.Unknown, "03": effect.Succeeded}, states(open(t, cfg).List(journal.Filter{})))
}

func TestRetractStreams_ReportsAnOpenStreamOnlyWithItsFinalCause(t *testing.T) {
	t.Parallel()
	cfg := config(t)
	j := open(t, cfg)
	for _, id := range []string{"ends", "outlasts the sidecar"} {
		stream := intent(id)
		stream.Key = ""
		stream.Stream = true
		stream.UnknownCause = effect.CauseConnection
		require.NoError(t, j.Begin(t.Context(), stream))
	}
	j.RetractStreams(intent("").Lease, time.Time{}, cfg.Clock.Now(), "cancelled")
	require.Equal(t, map[string]effect.State{"ends": effect.Started, "outlasts the sidecar": effect.Started}, states(j.Changes(10)))

	j.MarkUnknownCause("ends", effect.CauseConnectionWrite)
	j.Settle("ends", effect.Succeeded, "", 0)
	require.NoError(t, j.Close())
	causes := map[string]effect.UnknownCause{}
	for _, e := range open(t, cfg).List(journal.Filter{State: effect.Unknown}) {
		causes[e.ID] = e.UnknownCause
	}
	require.Equal(t, map[string]effect.UnknownCause{"ends": effect.CauseConnectionWrite, "outlasts the sidecar": effect.CauseSidecarStop}, causes)
}
