package disktest

import (
	"os"
	"testing"

	"github.com/stretchr/testify/require"
)

// DirInMemory returns a directory that is removed when the test ends, and spares it the shared disk.
// Its path is short enough for Unix sockets.
// If the machine has no file system in memory, the directory is on the disk.
func DirInMemory(t testing.TB) (dir string, isInMemory bool) {
	t.Helper()
	dir, err := os.MkdirTemp("/dev/shm", "fy-")
	isInMemory = err == nil
	if !isInMemory {
		dir, err = os.MkdirTemp("/tmp", "fy-")
	}
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, os.RemoveAll(dir)) })
	return dir, isInMemory
}
