package sqlite_test

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/internal/sqlitetest"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/authority/store/sqlite"
)

func TestBackup_CopiesAStoreInUseAndItsRestoreIsNoticed(t *testing.T) {
	cfg, file := config(t), filepath.Join(t.TempDir(), "backup #1.db")
	s, err := sqlitetest.Open(t.Context(), cfg)
	require.NoError(t, err)
	_, err = s.RegisterReplica(t.Context(), store.Incarnation{ID: "I1"})
	require.NoError(t, err)
	copied, err := raise(t.Context(), s)
	require.NoError(t, err)

	require.NoError(t, sqlite.Backup(t.Context(), cfg.Path, file))
	_, err = raise(t.Context(), s) // before the next renewal of the replica
	require.NoError(t, err)
	require.NoError(t, s.Close())

	files, err := os.ReadDir(filepath.Dir(file))
	require.NoError(t, err)
	require.Len(t, files, 1)
	info, err := files[0].Info()
	require.NoError(t, err)
	require.Equal(t, os.FileMode(0o600), info.Mode())

	require.NoError(t, os.Rename(file, cfg.Path))
	s, err = sqlitetest.Open(t.Context(), cfg)
	require.NoError(t, err)
	defer s.Close()
	next, err := raise(t.Context(), s)
	require.NoError(t, err)
	require.Equal(t, copied+1, next, "the copy has all that was committed before it")
	st, err := s.RegisterReplica(t.Context(), store.Incarnation{ID: "I2"})
	require.NoError(t, err)
	require.True(t, st.MayHaveLostData)
}

func TestBackup_ReplacesNothingAfterAFailure(t *testing.T) {
	cfg, file := config(t), filepath.Join(t.TempDir(), "backup.db")
	require.NoError(t, os.WriteFile(file, []byte("yesterday"), 0o600))
	require.ErrorIs(t, sqlite.Backup(t.Context(), cfg.Path, file), os.ErrNotExist)

	require.NoError(t, os.MkdirAll(filepath.Dir(cfg.Path), 0o700))
	require.NoError(t, os.WriteFile(cfg.Path, []byte("no database"), 0o600))
	require.Error(t, sqlite.Backup(t.Context(), cfg.Path, file))
	require.ErrorContains(t, sqlite.Backup(t.Context(), cfg.Path, cfg.Path), "is in the folder of the store")

	kept, err := os.ReadFile(file)
	require.NoError(t, err)
	require.Equal(t, "yesterday", string(kept))
	files, err := os.ReadDir(filepath.Dir(file))
	require.NoError(t, err)
	require.Len(t, files, 1)
}
