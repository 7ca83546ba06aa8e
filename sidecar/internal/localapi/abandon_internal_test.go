package localapi

import (
	"context"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/sidecar/node"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// lostHoldKeeper has one hold, which is lost.
type lostHoldKeeper struct {
	Keeper
	silenced chan ownership.Key
}

func (lostHoldKeeper) Abandon(ownership.Key) {}

func (lostHoldKeeper) Held(context.Context, ownership.Key) (node.Held, error) {
	return node.Held{Term: ownership.Term{State: ownership.Lost}}, nil
}

func (k lostHoldKeeper) Silence(key ownership.Key) { k.silenced <- key }

func TestAbandonStreamHold_WaitsForTheConnectionAfterALossThatTheCallerHasNotRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		keeper := lostHoldKeeper{silenced: make(chan ownership.Key, 1)}
		s := &Server{cfg: Config{Keeper: keeper}, root: t.Context()}
		connectionEnd := make(chan struct{})

		s.abandonStreamHold(context.WithValue(t.Context(), endKey{}, connectionEnd), ownership.NewKey())
		synctest.Wait()
		require.Empty(t, keeper.silenced, "its work may still run")

		close(connectionEnd)
		synctest.Wait()
		require.Len(t, keeper.silenced, 1)
	})
}
