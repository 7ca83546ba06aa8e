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
