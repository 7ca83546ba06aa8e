package connections_test

import (
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/internal/fleet/connections"
	"github.com/forgeyard/concurrency/shared/idempotency"
)

func keyID(key string) idempotency.ID { return idempotency.Name{Key: key}.ID() }

// joinWatcher connects a session of the node n1, and returns the hints that it gets.
func joinWatcher(t *testing.T, r *connections.Registry, session string) <-chan idempotency.ID {
	hints := make(chan idempotency.ID, 8)
	t.Cleanup(r.Join(connections.Node{Name: "n1"}, session, remote{endedKeys: hints}))
	return hints
}

func TestWakeKeyWatchers_SendsOneHintToEachWatcherOfTheKey(t *testing.T) {
	t.Parallel()
	r := connections.NewSerial()
	first := joinWatcher(t, r, "s1")
	second := joinWatcher(t, r, "s2")
	other := joinWatcher(t, r, "s3")
	r.WatchKey(keyID("k"), "n1", "s1")
	r.WatchKey(keyID("k"), "n1", "s1")
	r.WatchKey(keyID("k"), "n1", "s2")
	r.WatchKey(keyID("k"), "n2", "disconnected")
	r.WatchKey(keyID("other"), "n1", "s3")

	r.WakeKeyWatchers([]idempotency.ID{keyID("k"), keyID("k")})
	require.Len(t, first, 1)
	require.Len(t, second, 1)
	require.Empty(t, other)
}

func TestWatchKey_ForgetsOnlyWatchesThatAreNotRenewed(t *testing.T) {
	t.Parallel()
	r := connections.NewSerial()
	hints := joinWatcher(t, r, "s1")
	r.WatchKey(keyID("left"), "n1", "s1")
	for i := range 40_000 {
		if i%16_000 == 0 {
			r.WatchKey(keyID("renewed"), "n1", "s1")
		}
		r.WatchKey(keyID(strconv.Itoa(i)), "n1", "s1")
	}

	r.WakeKeyWatchers([]idempotency.ID{keyID("left"), keyID("renewed")})
	require.Len(t, hints, 1)
	require.Equal(t, keyID("renewed"), <-hints)
}
