package storetest

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/lease"
)

func servedTimeCases() []Case {
	return []Case{{"served time/the text is kept, and expired sessions are listed, holders first", testServedTime}}
}

func testServedTime(t *testing.T, b *Bench) {
	db, ok := b.Store.(store.ServedTime)
	if !ok {
		t.Skip("the store does not implement store.ServedTime")
	}
	b.openSession(t, "live", MaxTTL)
	holder, idle, ended := b.openSession(t, "holder", MaxTTL), b.openSession(t, "idle", MaxTTL), b.openSession(t, "ended", MaxTTL)
	b.acquireAndClaim(t, scopeNamed(t, "prod"), holder)
	past := b.Start.Now.Add(-time.Hour).Truncate(time.Microsecond).UTC()
	holder.ExpiresAt, idle.ExpiresAt, ended.ExpiresAt = past, past.Add(time.Second), past
	holder.End, holder.EndedAt, ended.End, ended.EndedAt = lease.SessionReplaced, past, lease.SessionReplaced, past
	require.NoError(t, b.Store.Transact(t.Context(), store.Batch{Sessions: []string{holder.ID, idle.ID, ended.ID}}, func(store.Loaded) (store.Changes, error) {
		return store.Changes{Sessions: []lease.Session{holder, idle, ended}}, nil
	}))

	first, err := db.ReadServedTime(t.Context(), 10)
	require.NoError(t, err)
	require.Empty(t, first.Text)
	require.Equal(t, map[string]time.Time{holder.ID: holder.ExpiresAt, idle.ID: idle.ExpiresAt}, first.Expired)

	require.NoError(t, db.SaveServedTime(t.Context(), "text"))
	second, err := db.ReadServedTime(t.Context(), 1)
	require.NoError(t, err)
	require.Equal(t, store.ServedTimeRecords{Text: "text", Timeline: first.Timeline, Expired: map[string]time.Time{holder.ID: holder.ExpiresAt}}, second)
}
