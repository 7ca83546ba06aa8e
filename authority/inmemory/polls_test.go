package inmemory_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/inmemory"
	"github.com/forgeyard/concurrency/shared/policy"
)

func TestWaiting_ReadsManyHoldersOnlyOnceInAPause(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		holders       int
		isSecondBrief bool
	}{
		"few holders":  {holders: 99},
		"many holders": {holders: 100, isSecondBrief: true},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			pool := policy.Rule{Match: "acme/custom:pool", Requirement: "capacity", Capacity: tc.holders}
			s := w.register(w.start(inmemory.Config{Policy: policy.Config{Rules: []policy.Rule{pool}}}), "runner")
			for range tc.holders + 1 {
				s.acquire(time.Hour, "pool")
			}
			isBrief := func() bool {
				place, err := s.at.Nodes.Waiting(t.Context(), s.caller, s.id, s.set().Waiters[0].ID)
				require.NoError(t, err)
				require.Equal(t, 1, place.Position)
				require.Equal(t, place.IsBrief, place.HeldBy == nil)
				return place.IsBrief
			}

			require.False(t, isBrief())
			require.Equal(t, tc.isSecondBrief, isBrief())
			w.clock.Advance(time.Second)
			require.False(t, isBrief())
		})
	}
}

func TestWaiting_ReadsTheQueuesOfManySetsOnlyOnceInAPause(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	s := w.register(w.start(inmemory.Config{}), "runner")
	for range 52 {
		s.acquire(time.Hour, "api", "db", "web")
	}
	isBrief := func() bool {
		place, err := s.at.Nodes.Waiting(t.Context(), s.caller, s.id, s.set().Waiters[0].ID)
		require.NoError(t, err)
		return place.IsBrief
	}

	require.False(t, isBrief())
	require.True(t, isBrief())
}
