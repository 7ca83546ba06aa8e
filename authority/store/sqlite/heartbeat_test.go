package sqlite_test

import (
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/authority/store/sqlite"
	"github.com/forgeyard/concurrency/shared/lease"
)

// Each transaction stands for a slow commit: it ends only when the test says so.
func TestHeartbeat_WaitsForOneOtherCommitAtMost(t *testing.T) {
	t.Parallel()
	const others = 8
	s, err := sqlite.Open(t.Context(), config(t))
	require.NoError(t, err)
	defer s.Close()
	var all sync.WaitGroup
	defer all.Wait()
	commit := make(chan struct{})
	defer close(commit)
	began := make(chan struct{}, others)
	for range others {
		all.Go(func() {
			assert.NoError(t, s.Transact(t.Context(), store.Batch{}, func(store.Loaded) (store.Changes, error) {
				began <- struct{}{}
				<-commit
				return store.Changes{}, nil
			}))
		})
	}
	<-began
	awaitWaiting := func(n int64) {
		require.Eventually(t, func() bool { return s.Waited() == n }, time.Minute, time.Millisecond)
	}
	awaitWaiting(others - 1)
	renewed := make(chan error, 1)
	all.Go(func() {
		_, err := s.Heartbeat(t.Context(), []lease.Beat{{Session: "S", Nonce: "n"}}, false)
		renewed <- err
	})
	awaitWaiting(others)

	commit <- struct{}{}
	select {
	case err := <-renewed:
		require.NoError(t, err)
	case <-time.After(time.Minute):
		require.Fail(t, "another write has passed the heartbeat")
	}
}
