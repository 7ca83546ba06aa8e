//go:build linux

package storedrelease_test

import (
	"os"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/testkit/exectest"
	"github.com/forgeyard/concurrency/sidecar/internal/storage/storedrelease"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

const release = "cancelled at noon"

func TestRead_ReturnsNothingUntilTheRunWrites(t *testing.T) {
	t.Parallel()
	folder, key := storedrelease.In(t.TempDir()), ownership.NewKey()
	requireRead := func(want string) {
		got, err := folder.Read(key)
		require.NoError(t, err)
		require.Equal(t, want, string(got))
	}
	requireRead("")
	file, err := folder.Open(key)
	require.NoError(t, err)
	defer file.Close()
	requireRead("")
	require.NoError(t, storedrelease.Write(file, key.Secret(), []byte(release)))
	folder.RemoveOthers([]ownership.Key{key})
	requireRead(release)
	folder.RemoveOthers(nil)
	requireRead("")
}

func TestRead_RejectsWhatTheRunOfThisHoldHasNotWritten(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]func(*testing.T, *os.File) error{
		"a torn checksum": func(_ *testing.T, file *os.File) error { return file.Truncate(10) },
		"a torn release":  func(_ *testing.T, file *os.File) error { return file.Truncate(40) },
		"another hold": func(_ *testing.T, file *os.File) error {
			return storedrelease.Write(file, ownership.NewKey().Secret(), []byte(release))
		},
		"a link": func(t *testing.T, file *os.File) error {
			require.NoError(t, os.Rename(file.Name(), file.Name()+".moved"))
			return os.Symlink(file.Name()+".moved", file.Name())
		},
		"another user": func(t *testing.T, file *os.File) error {
			exectest.NeedRoot(t, "to give a file away")
			return file.Chown(65534, 65534)
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			folder, key := storedrelease.In(t.TempDir()), ownership.NewKey()
			file, err := folder.Open(key)
			require.NoError(t, err)
			defer file.Close()
			require.NoError(t, storedrelease.Write(file, key.Secret(), []byte(release)))
			require.NoError(t, change(t, file))
			_, err = folder.Read(key)
			require.Error(t, err)
		})
	}
}
