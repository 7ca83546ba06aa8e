package shortdir

import (
	"os"
	"testing"

	"github.com/stretchr/testify/require"
)

// New returns a directory that is removed when the test ends.
func New(t testing.TB) string {
	t.Helper()
	return createDir(t, false)
}

// NewForLogs is like New, but the directory stays if the test fails.
func NewForLogs(t testing.TB) string {
	t.Helper()
	return createDir(t, true)
}

func createDir(t testing.TB, keepOnFailure bool) string {
	t.Helper()
	dir, err := os.MkdirTemp("/tmp", "fy-")
	require.NoError(t, err)
	t.Cleanup(func() {
		if keepOnFailure && t.Failed() {
			t.Logf("logs are kept in %s", dir)
			return
		}
		require.NoError(t, os.RemoveAll(dir))
	})
	return dir
}
