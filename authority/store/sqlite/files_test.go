package sqlite_test

import (
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/authority/store/sqlite"
	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/testkit/exectest"
)

// openStore opens the store at the paths of the documentation below dir and uses it once.
func openStore(t *testing.T, dir string) sqlite.Config {
	t.Helper()
	cfg := sqlite.Config{Path: dir + "/lib/store/authority.db", MarkerPath: dir + "/lib/memory/outside.db", Clock: clock.System(), MaxTTL: time.Minute}
	s, err := sqlite.Open(t.Context(), cfg)
	require.NoError(t, err)
	t.Cleanup(func() { s.Close() })
	_, err = s.RegisterReplica(t.Context(), store.Incarnation{ID: "one", Live: time.Second})
	require.NoError(t, err)
	return cfg
}

func TestTheFirstStartMakesPrivateFoldersAndFiles(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	cfg := openStore(t, dir)
	require.FileExists(t, cfg.Path+"-wal")
	require.FileExists(t, cfg.Path+"-shm")
	require.NoError(t, filepath.WalkDir(dir+"/lib", func(path string, _ fs.DirEntry, err error) error {
		require.NoError(t, err)
		info, err := os.Stat(path)
		require.NoError(t, err)
		require.Zero(t, info.Mode().Perm()&0o077, "%s has mode %s while the store is open", path, info.Mode())
		return nil
	}))
}

// A disk that is not mounted must not be replaced by an empty folder: the restore marker would be gone.
func TestAMissingFolderOfTheOutsideMemoryIsNotMadeAgain(t *testing.T) {
	t.Parallel()
	cfg := openStore(t, t.TempDir())
	marker := filepath.Dir(cfg.MarkerPath)
	require.NoError(t, os.Rename(marker, marker+"-away"))
	other := cfg
	other.Path = filepath.Join(t.TempDir(), "copy.db")
	text, err := os.ReadFile(cfg.Path)
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(other.Path, text, 0o600))
	s, err := sqlite.Open(t.Context(), other)
	require.NoError(t, err)
	defer s.Close()
	_, err = s.RegisterReplica(t.Context(), store.Incarnation{ID: "two", Live: time.Second})
	require.ErrorContains(t, err, marker)
	require.NoDirExists(t, marker)
}

// `forgeyard-authority migrate` typed as root must leave files that the service's user
// can open.
func TestFilesThatRootMakesBelongToTheOwnerOfTheFolder(t *testing.T) {
	t.Parallel()
	exectest.NeedRoot(t, "to give a file away")
	dir := t.TempDir()
	require.NoError(t, os.Mkdir(dir+"/lib", 0o700))
	require.NoError(t, os.Chown(dir+"/lib", 65532, 65533))
	openStore(t, dir)
	require.NoError(t, filepath.WalkDir(dir+"/lib", func(path string, _ fs.DirEntry, err error) error {
		require.NoError(t, err)
		info, err := os.Stat(path)
		require.NoError(t, err)
		owner := info.Sys().(*syscall.Stat_t)
		require.Equal(t, []uint32{65532, 65533}, []uint32{owner.Uid, owner.Gid}, path)
		return nil
	}))
}
