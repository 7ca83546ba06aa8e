package exectest

import (
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
)

// Write writes a program.
func Write(t testing.TB, path string, text []byte) {
	t.Helper()
	syscall.ForkLock.RLock()
	err := os.WriteFile(path, text, 0o755)
	syscall.ForkLock.RUnlock()
	require.NoError(t, err)
}

// CopyForAll copies a program to where every user can run it, with the mode.
func CopyForAll(t testing.TB, path string, mode os.FileMode) (copied string) {
	t.Helper()
	text, err := os.ReadFile(path)
	require.NoError(t, err)
	copied = filepath.Join(t.TempDir(), filepath.Base(path))
	Write(t, copied, text)
	require.NoError(t, os.Chmod(copied, mode))
	Open(t, filepath.Dir(copied), 0o755)
	return copied
}

// Open gives a directory the mode, and lets every user reach it.
func Open(t testing.TB, dir string, mode os.FileMode) {
	t.Helper()
	require.NoError(t, os.Chmod(dir, mode))
	for dir = filepath.Dir(dir); dir != os.TempDir() && dir != "/"; dir = filepath.Dir(dir) {
		require.NoError(t, os.Chmod(dir, 0o755))
	}
}
