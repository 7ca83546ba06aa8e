package sidecar

import (
	"fmt"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/sidecar/internal/storage/cache"
	"github.com/forgeyard/concurrency/sidecar/internal/uplink"
	"github.com/forgeyard/concurrency/sidecar/journal"
	"github.com/forgeyard/concurrency/sidecar/node"
)

func TestTheAuthorityFindsOldEffectsWithoutAnOutcome(t *testing.T) {
	t.Parallel()
	j, err := journal.Open(journal.Config{Path: filepath.Join(t.TempDir(), "journal.db"), Clock: clock.System(), Log: zap.NewNop()})
	require.NoError(t, err)
	defer j.Close()
	c, _, err := cache.Open(cache.Config{Dir: t.TempDir()})
	require.NoError(t, err)
	defer c.Close()
	prod, err := scope.Parse("acme/environment:prod")
	require.NoError(t, err)
	for i := range 12 { // the first two have no outcome
		id := fmt.Sprintf("%02d", i)
		require.NoError(t, j.Begin(t.Context(), effect.Effect{ID: id, Lease: "L", Scope: prod, Epoch: 7, StartedAt: time.Unix(int64(i), 0)}))
		switch i {
		case 0:
			j.Settle(id, effect.Unknown, "cut", 0)
		case 1:
		default:
			j.Settle(id, effect.Succeeded, "", 201)
		}
	}
	all, complete := listRequestedEffects(j, c, uplink.Question{Limit: 5})
	require.Len(t, all, 5)
	require.False(t, complete)
	unknown, complete := listRequestedEffects(j, c, uplink.Question{Limit: 5, State: effect.Unknown})
	require.Len(t, unknown, 1)
	require.Equal(t, "00", unknown[0].ID)
	require.True(t, complete)
	left, complete := listRequestedEffects(j, c, uplink.Question{Limit: 5, Left: true})
	require.Len(t, left, 2)
	require.True(t, complete)
	other, _ := listRequestedEffects(j, c, uplink.Question{Limit: 5, Scope: "acme/environment:test"})
	require.Empty(t, other)

	require.NoError(t, c.Apply(node.Cover{Lease: "L0", Scope: prod, Epoch: 6, Journal: "one that was lost", At: time.Now()}))
	_, complete = listRequestedEffects(j, c, uplink.Question{Limit: 5, Left: true})
	require.False(t, complete, "this journal does not know what was done under that lease")
}
