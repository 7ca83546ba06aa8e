package undelivered_test

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/sidecar/internal/storage/undelivered"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

func open(t *testing.T, dir string) *undelivered.Store {
	t.Helper()
	s, err := undelivered.Open(dir)
	require.NoError(t, err)
	return s
}

func TestStore_OutlastsItsProcess(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	s := open(t, dir)
	failed, marked, unmarked := ownership.NewKey(), ownership.NewKey(), ownership.NewKey()
	first := undelivered.Failure{Provider: "a/b&c=d", Cause: undelivered.Stalled}
	isFirst, err := s.Add(failed, first)
	require.NoError(t, err)
	require.True(t, isFirst)
	isFirst, err = s.Add(failed, undelivered.Failure{Provider: "other", Cause: undelivered.Cut})
	require.NoError(t, err)
	require.False(t, isFirst)
	_, err = s.Mark(marked, "db")
	require.NoError(t, err)
	unmark, err := s.Mark(unmarked, "db")
	require.NoError(t, err)
	unmark()
	require.Nil(t, s.Find(marked), "a mark counts only after a crash")

	next := open(t, dir)
	require.Equal(t, &first, next.Find(failed))
	require.Equal(t, &undelivered.Failure{Provider: "db", Cause: undelivered.SidecarEnded}, next.Find(marked))
	require.Nil(t, next.Find(unmarked))
}

func TestStore_RemovesTheFilesOfEndedHolds(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	s := open(t, dir)
	held, ended := ownership.NewKey(), ownership.NewKey()
	for _, key := range []ownership.Key{held, ended} {
		_, err := s.Add(key, undelivered.Failure{Provider: "db", Cause: undelivered.Cut})
		require.NoError(t, err)
	}
	folder := filepath.Join(dir, "undelivered")
	require.NoError(t, os.WriteFile(filepath.Join(folder, "stray"), nil, 0o600))

	next := open(t, dir)
	next.DeleteOthers([]ownership.Key{held})
	require.Nil(t, next.Find(ended))
	files, err := os.ReadDir(folder)
	require.NoError(t, err)
	require.Len(t, files, 1)
	require.NotContains(t, files[0].Name(), held.Secret())

	next.Remove(held)
	files, err = os.ReadDir(folder)
	require.NoError(t, err)
	require.Empty(t, files)
}
