package filelock

import (
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"
)

func TestOneAtATime(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "lock")
	first, err := Acquire(path)
	require.NoError(t, err)
	_, err = Acquire(path)
	require.ErrorIs(t, err, ErrHeld)
	require.ErrorContains(t, err, path)
	device, inode, err := first.Identity()
	require.NoError(t, err)
	require.NoError(t, first.Close())

	second, err := Acquire(path)
	require.NoError(t, err)
	sameDevice, sameInode, err := second.Identity()
	require.NoError(t, err)
	require.Equal(t, []uint64{device, inode}, []uint64{sameDevice, sameInode})
	require.NoError(t, second.Close())
	_, err = Acquire(filepath.Join(path, "below"))
	require.ErrorIs(t, err, unix.ENOTDIR)
}

// TestAChildThatStartsDoesNotKeepTheLock: between fork and exec it has a copy of every
// descriptor, as a dup is one.
func TestAChildThatStartsDoesNotKeepTheLock(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "lock")
	lock, err := Acquire(path)
	require.NoError(t, err)
	inChild, err := unix.Dup(int(lock.file.Fd()))
	require.NoError(t, err)
	t.Cleanup(func() { unix.Close(inChild) })
	require.NoError(t, lock.Close())
	lock, err = Acquire(path)
	require.NoError(t, err)
	require.NoError(t, lock.Close())
}
