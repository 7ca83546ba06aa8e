package cache_test

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
	"go.etcd.io/bbolt"

	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/sidecar/internal/storage/cache"
	"github.com/forgeyard/concurrency/sidecar/node"
)

// killed returns a copy of the files of a process that still runs.
func killed(t *testing.T, dir string) string {
	t.Helper()
	left := t.TempDir()
	require.NoError(t, os.CopyFS(left, os.DirFS(dir)))
	return left
}

func holdNumber(t *testing.T, n int) node.HoldRecord {
	s, err := scope.Parse(fmt.Sprintf("acme/environment:e%d", n))
	require.NoError(t, err)
	return node.HoldRecord{Key: "key", Scope: s, Lease: fmt.Sprintf("L%06d", n), Epoch: epoch.Epoch(n)}
}

// The leases fill the log more than once.
func TestAKilledProcessKeepsEveryWrite(t *testing.T) {
	t.Parallel()
	const leases = 20000
	dir := t.TempDir()
	c, _ := open(t, dir)
	require.NoError(t, c.Write(node.Write{Changes: []node.Change{holdNumber(t, 1), node.DeleteSession{}, node.SessionRecord{ID: "S"}}}))
	for n := 2; n <= leases; n++ {
		h := holdNumber(t, n)
		receipt := node.Receipt{Scope: h.Scope.String(), Epoch: h.Epoch, Seal: []byte("seal")}
		require.NoError(t, c.Write(node.Write{Changes: []node.Change{h, receipt, node.DeleteHold(holdNumber(t, n-1).ID())}}))
	}

	next, damage := open(t, killed(t, dir))
	require.Empty(t, damage)
	left, err := next.Load()
	require.NoError(t, err)
	require.Equal(t, "S", left.Session.ID)
	require.Equal(t, []node.HoldRecord{holdNumber(t, leases)}, left.Holds)
	require.Equal(t, c.Receipts(), next.Receipts())
	require.EqualValues(t, leases, next.Receipts()[0].Epoch)
}

func TestALostLogIsDamage(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	c, _ := open(t, dir)
	require.NoError(t, c.Apply(node.SessionRecord{ID: "S"}))
	require.NoError(t, c.Write(node.Write{Changes: []node.Change{holdNumber(t, 1)}, Sync: true}))
	left := killed(t, dir)
	require.NoError(t, os.Remove(filepath.Join(left, "cache.log")))

	next, damage := open(t, left)
	require.ErrorContains(t, damage.Cause, "cache.log")
	stored, err := next.Load()
	require.NoError(t, err)
	require.Empty(t, stored.Session, "it must not resume a session whose holds it lacks")
}

// olderVersionTakes is the check of the first release: every value must be JSON.
func olderVersionTakes(t *testing.T, dir string) (takes bool, holds int) {
	t.Helper()
	db, err := bbolt.Open(filepath.Join(dir, "cache.db"), 0o600, nil)
	require.NoError(t, err)
	defer db.Close()
	takes = true
	require.NoError(t, db.View(func(tx *bbolt.Tx) error {
		holds = tx.Bucket([]byte("holds")).Stats().KeyN
		return tx.ForEach(func(_ []byte, b *bbolt.Bucket) error {
			return b.ForEach(func(_, v []byte) error { takes = takes && json.Valid(v); return nil })
		})
	}))
	return takes, holds
}

func TestAFileWithALogIsNotForOlderVersions(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	c, _ := open(t, dir)
	require.NoError(t, c.Write(node.Write{Changes: []node.Change{holdNumber(t, 1)}}))
	takes, holds := olderVersionTakes(t, killed(t, dir))
	require.False(t, takes)
	require.Zero(t, holds)

	require.NoError(t, c.Close())
	takes, holds = olderVersionTakes(t, dir)
	require.True(t, takes)
	require.Equal(t, 1, holds)
}

// A folder in the place of the log stands for a disk that has no room for it.
func TestAHeartbeatBringsTheLogBack(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	require.NoError(t, os.Mkdir(filepath.Join(dir, "cache.log"), 0o700))
	var problem error
	c, _, err := cache.Open(cache.Config{Dir: dir, OnLog: func(err error) { problem = err }})
	require.NoError(t, err)
	beat := node.Write{Changes: []node.Change{node.SessionRecord{ID: "S"}}}
	require.NoError(t, c.Write(node.Write{Changes: []node.Change{holdNumber(t, 1)}}))
	require.NoError(t, c.Write(beat))
	require.ErrorContains(t, problem, "cache.log")
	require.NoError(t, os.Remove(filepath.Join(dir, "cache.log")))
	require.NoError(t, c.Write(beat))
	require.NoError(t, problem)
	require.NoError(t, c.Write(node.Write{Changes: []node.Change{holdNumber(t, 2)}}))

	_, inFile := olderVersionTakes(t, killed(t, dir))
	require.Equal(t, 1, inFile, "the second hold is only in the log")
	next, damage := open(t, killed(t, dir))
	require.Empty(t, damage)
	left, err := next.Load()
	require.NoError(t, err)
	require.Len(t, left.Holds, 2)
}
