package storetest

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/lease"
)

func webhookCases() []Case {
	return []Case{{"webhooks/a cursor starts at the end of the log, has one writer, and moves only to a stored line", testWebhookCursor}}
}

func testWebhookCursor(t *testing.T, b *Bench) {
	db, ok := b.Store.(store.Webhooks)
	if !ok {
		t.Skip("the store does not implement store.Webhooks")
	}
	write := func() store.AuditLine {
		require.NoError(t, b.Store.Record(t.Context(), lease.Audit{Actor: lease.Authority, Action: "tested"}))
		lines, err := b.Store.FindAudit(t.Context(), store.AuditFilter{On: new("")}, nil, 1)
		require.NoError(t, err)
		return lines[0]
	}
	read := func(name string) store.WebhookCursor {
		c, err := db.ReadWebhookCursor(t.Context(), name)
		require.NoError(t, err)
		require.WithinDuration(t, b.Start.Now, c.Now, time.Hour)
		c.Now = time.Time{}
		return c
	}
	swap := func(version, through int64, at time.Time) bool {
		swapped, err := db.SwapWebhookCursor(t.Context(), store.WebhookCursor{Name: "chat", Version: version, Through: through, ThroughAt: at, State: "text"})
		require.NoError(t, err)
		return swapped
	}
	first := write()
	require.Equal(t, store.WebhookCursor{Name: "chat", Through: first.Seq}, read("chat"))
	second := write()
	require.Equal(t, first.Seq, read("chat").Through)
	require.Equal(t, second.Seq, read("pager").Through)

	require.True(t, swap(0, first.Seq, time.Time{}), "a cursor that stays needs no line")
	require.False(t, swap(0, second.Seq, second.At), "another writer was faster")
	require.False(t, swap(1, second.Seq+1, second.At), "the line is lost")
	require.False(t, swap(1, second.Seq, second.At.Add(time.Second)), "another line has its number")
	require.True(t, swap(1, second.Seq, second.At))
	require.Equal(t, store.WebhookCursor{Name: "chat", Version: 2, Through: second.Seq, State: "text"}, read("chat"))
	require.Equal(t, store.WebhookCursor{Name: "pager", Through: second.Seq}, read("pager"))
}
