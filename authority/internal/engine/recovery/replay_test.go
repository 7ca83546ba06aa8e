package recovery

import (
	"encoding/json"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/shared/idempotency"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
)

func replayCommits(t *testing.T, l store.Loaded, lost Lost) store.Changes {
	changes, err := NewReplay(store.Roster{}, []Lost{lost}).Decide(l)
	require.NoError(t, err)
	return changes
}

func TestReplay_WritesKeysAndEvidenceAgain(t *testing.T) {
	t.Parallel()
	lost := store.Changes{
		Keys:     []idempotency.Record{{Name: idempotency.Name{Tenant: "acme"}, State: idempotency.Succeeded}},
		Evidence: []lease.Evidence{{Node: "a", Effect: effect.Effect{ID: "E1", Lease: "L1", State: effect.Unknown}}},
	}
	written := replayCommits(t, store.Loaded{}, Lost{Commits: []Commit{{Changes: lost}}})
	require.Equal(t, lost.Keys, written.Keys)
	require.Equal(t, lost.Evidence, written.Evidence)
}

func TestReplay_KeepsALoweringOfACheckIn(t *testing.T) {
	t.Parallel()
	prod, err := scope.Parse("acme/environment:prod")
	require.NoError(t, err)
	rec := lease.Record{Scope: prod, Lowering: lease.Lowering{Epoch: 7, Count: 1}}
	lowering := Commit{Changes: store.Changes{Scopes: []lease.Record{rec}}}
	text, err := json.Marshal(checkIn{Commits: []Commit{lowering}})
	require.NoError(t, err)

	in, err := decodeCheckIn(string(text))
	require.NoError(t, err)
	require.Equal(t, []lease.Record{rec}, replayCommits(t, store.Loaded{}, in.Lost).Scopes)
}
