package storetest

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/store"
)

func signOutCases() []Case {
	return []Case{{"sign-outs/one is kept until its session has expired", testSignOut}}
}

func testSignOut(t *testing.T, b *Bench) {
	has := func(session string) bool {
		exists, err := b.Store.HasSignOut(t.Context(), session)
		require.NoError(t, err)
		return exists
	}
	require.NoError(t, b.Store.PutSignOut(t.Context(), "valid", b.Start.Now.Add(12*time.Hour)))
	require.NoError(t, b.Store.PutSignOut(t.Context(), "valid", b.Start.Now.Add(-2*time.Hour)))
	require.NoError(t, b.Store.PutSignOut(t.Context(), "expired", b.Start.Now.Add(-2*time.Hour)))
	require.True(t, has("expired"))
	require.False(t, has("other"))

	require.NoError(t, b.prune(t.Context(), store.Retention{Commands: time.Hour, Ended: time.Hour, Audit: time.Hour}, 100))
	require.True(t, has("valid"))
	require.False(t, has("expired"))
}
