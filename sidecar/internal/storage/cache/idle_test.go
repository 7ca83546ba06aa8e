package cache

import (
	"os"
	"testing"

	"github.com/stretchr/testify/require"
	"go.etcd.io/bbolt"

	"github.com/forgeyard/concurrency/shared/boottime"
	"github.com/forgeyard/concurrency/sidecar/node"
)

func TestWrite_CommitsNothingForAnIdleNode(t *testing.T) {
	t.Parallel()
	commits := 0
	cfg := Config{
		Dir: t.TempDir(),
		commit: func(db *bbolt.DB, f func(*bbolt.Tx) error) error {
			commits++
			return db.Update(f)
		},
	}
	c, _, err := Open(cfg)
	require.NoError(t, err)
	defer c.Close()
	confirm := func(at boottime.Instant) {
		t.Helper()
		require.NoError(t, c.Write(node.Write{Changes: []node.Change{node.SessionRecord{ID: "S", ConfirmedAt: at}}}))
	}

	commits = 0
	confirm(1)
	confirm(2)
	confirm(3)
	require.Zero(t, commits)

	leftByKill := t.TempDir()
	require.NoError(t, os.CopyFS(leftByKill, os.DirFS(cfg.Dir)))
	next, _, err := Open(Config{Dir: leftByKill})
	require.NoError(t, err)
	defer next.Close()
	stored, err := next.Load()
	require.NoError(t, err)
	require.EqualValues(t, 3, stored.Session.ConfirmedAt)
}
