package journal_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/sidecar/journal"
)

func TestRetractStreams_MakesUnknownOnlyWhatWasOpen(t *testing.T) {
	t.Parallel()
	for _, isStored := range []bool{false, true} {
		cfg, clock := still(t)
		j := open(t, cfg)
		begin := func(id string, isStream bool) {
			e := intent(id)
			e.Key = ""
			e.Stream = isStream
			e.StartedAt = clock.Now()
			e.Operation = id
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
		require.ElementsMatch(t, []string{"closed", "open"}, operations(j.List(journal.Filter{State: effect.Unknown})))
	}
}

func TestRetractStreams_OutlastsPruningAndARestart(t *testing.T) {
	t.Parallel()
	cfg := config(t)
	cfg.MaxOutcomes = 1
	j := open(t, cfg)
	stream := intent("01")
	stream.Key = ""
	stream.Stream = true
	stream.StartedAt = cfg.Clock.Now()
	do(t, j, stream)
	require.NoError(t, j.Empty(t.Context()))
	j.RetractStreams(stream.Lease, stream.StartedAt, stream.StartedAt, "cancelled")
	do(t, j, intent("02"))
	do(t, j, intent("03"))
	require.NoError(t, j.Close())
	reopened := open(t, cfg)
	require.Len(t, reopened.List(journal.Filter{}), 2)
	require.Len(t, reopened.List(journal.Filter{State: effect.Unknown}), 1)
	require.Equal(t, map[string]effect.State{"03": effect.Succeeded}, states(reopened.List(journal.Filter{State: effect.Succeeded})))
}

func TestRetractStreams_OverrulesASuccessThatTheAuthorityHas(t *testing.T) {
	t.Parallel()
	cfg := config(t)
	j := open(t, cfg)
	atAuthority := map[string]lease.Evidence{}
	report := func(effects []effect.Effect) {
		for _, e := range effects {
			stored, isKnown := atAuthority[e.ID]
			if reported := (lease.Evidence{Effect: e}); !isKnown || reported.Newer(stored) {
				atAuthority[e.ID] = reported
			}
		}
		j.Acknowledge(effects)
	}
	stream := intent("01")
	stream.Key = ""
	stream.Stream = true
	stream.StartedAt = cfg.Clock.Now()
	require.NoError(t, j.Begin(t.Context(), stream))
	report(j.Changes(10))
	j.Settle(stream.ID, effect.Succeeded, "", 0)
	heartbeat := j.Changes(10)
	report(heartbeat)
	require.NoError(t, j.Empty(t.Context()))

	for range 2 { // a release can be repeated
		j.RetractStreams(stream.Lease, stream.StartedAt, stream.StartedAt, "cancelled")
	}
	report(j.Left(stream.Lease, 10))
	report(heartbeat) // a late copy

	require.Equal(t, effect.Reconciled, atAuthority[stream.ID].Effect.State)
	delete(atAuthority, stream.ID)
	require.Len(t, atAuthority, 1)
	for _, replacement := range atAuthority {
		require.Equal(t, effect.Unknown, replacement.Effect.State)
		require.Equal(t, stream.Operation, replacement.Effect.Operation)
	}
}

func operations(effects []effect.Effect) (names []string) {
	for _, e := range effects {
		names = append(names, e.Operation)
	}
	return names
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
	require.Equal(t, map[string]effect.UnknownCause{"ends": effect.CauseConnectionWrite, "outlasts the sidecar": effect.CauseConnectionCut}, causes)
}
