//go:build linux

package cli

import (
	"os"
	"path/filepath"
	"runtime"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"
)

func TestAnUnreadableOperatorFileIsNotCalledMissing(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "operator.yaml")
	missing := newNoConfigError(file)
	require.ErrorContains(t, missing, "There is no "+file)
	require.True(t, LacksCredentials(missing))

	require.NoError(t, os.WriteFile(file, nil, 0))
	result := make(chan error)
	go func() {
		runtime.LockOSThread()   // never unlocked, so the thread ends with the goroutine
		_ = unix.Setfsuid(64321) // for root; any other user cannot read the file anyway
		result <- newNoConfigError(file)
	}()
	denied := <-result
	require.ErrorContains(t, denied, file+": permission denied")
	require.True(t, LacksCredentials(denied))
}
