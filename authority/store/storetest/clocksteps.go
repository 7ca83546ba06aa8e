package storetest

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/lease"
)

func clockStepCases() []Case {
	return []Case{
		{"clock steps/a transaction reads the count", testClockStepsAreCounted},
		{"clock steps/no session is renewed by a clock that was set back", testHeartbeatNotBefore},
	}
}

func requireClockSteps(t *testing.T, b *Bench) store.ClockSteps {
	db, ok := b.Store.(store.ClockSteps)
	if !ok {
		t.Skip("the store does not implement store.ClockSteps")
	}
	return db
}

func testClockStepsAreCounted(t *testing.T, b *Bench) {
	count, err := requireClockSteps(t, b).CountClockStep(t.Context())
	require.NoError(t, err)
	require.Equal(t, b.Start.ClockSteps+1, count)
	require.NoError(t, b.Store.Transact(t.Context(), store.Batch{}, func(l store.Loaded) (store.Changes, error) {
		require.Equal(t, count, l.ClockSteps)
		return store.Changes{}, nil
	}))
}

func testHeartbeatNotBefore(t *testing.T, b *Bench) {
	requireClockSteps(t, b)
	early, due := b.openSession(t, "early", MaxTTL), b.openSession(t, "due", MaxTTL)
	got, err := b.Store.Heartbeat(t.Context(), []lease.Beat{
		{Session: early.ID, Nonce: early.Nonce, NotBefore: b.Start.Now.Add(time.Hour)},
		{Session: due.ID, Nonce: due.Nonce, NotBefore: b.Start.Now},
	}, false)
	require.NoError(t, err)
	require.True(t, got.Pulses[0].Skipped)
	require.Equal(t, lease.Renewed, got.Pulses[1].Answer.Code)
	require.NoError(t, b.Store.Transact(t.Context(), store.Batch{Sessions: []string{early.ID}}, func(l store.Loaded) (store.Changes, error) {
		require.True(t, early.ExpiresAt.Equal(l.Sessions[early.ID].ExpiresAt))
		return store.Changes{}, nil
	}))
}
