package cache

import (
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
	"go.etcd.io/bbolt"

	"github.com/forgeyard/concurrency/sidecar/node"
)

func TestOpen_GoesOnWithItsLogOnAFullDisk(t *testing.T) {
	t.Parallel()
	isFull := false
	cfg := Config{
		Dir: t.TempDir(),
		commit: func(db *bbolt.DB, f func(*bbolt.Tx) error) error {
			if isFull {
				return syscall.ENOSPC
			}
			return db.Update(f)
		},
	}
	c, _, err := Open(cfg)
	require.NoError(t, err)
	write := func(changes ...node.Change) {
		t.Helper()
		require.NoError(t, c.Write(node.Write{Changes: changes, Sync: true}))
	}
	restart := func() node.Stored {
		t.Helper()
		_ = c.Close() // it fails on a full disk
		var damage Damage
		c, damage, err = Open(cfg)
		require.NoError(t, err)
		require.Zero(t, damage)
		stored, err := c.Load()
		require.NoError(t, err)
		return stored
	}
	write(node.Nonce("first"), node.WaitingRecord{Request: "in the file"})
	isFull = true
	write(node.WaitingRecord{Request: "in the log"})
	require.Len(t, restart().Waiting, 2)

	write(node.Nonce("second"), node.Cover{Lease: "L"})
	stored := restart()
	require.Equal(t, "second", stored.Nonce)
	require.Len(t, stored.Waiting, 2)

	write(node.WaitingRecord{Request: "before"}, node.DeleteSession{}, node.WaitingRecord{Request: "after"})
	isFull = false
	stored = restart()
	require.Empty(t, stored.Nonce)
	require.Len(t, stored.Covers, 1)
	require.Len(t, stored.Waiting, 1)
	require.Equal(t, "after", stored.Waiting[0].Request)
	require.NoError(t, c.Close())
}
