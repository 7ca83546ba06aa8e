//go:build linux

package atomicfile_test

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/host/atomicfile"
	"github.com/forgeyard/concurrency/shared/host/atomicfile/disktest"
)

func TestAPowerLossLeavesAWholeFile(t *testing.T) {
	t.Parallel()
	d := disktest.New(t)
	key, status := filepath.Join(d.Root, "key.pem"), filepath.Join(d.Root, "status.json")
	for _, path := range []string{key, status} {
		require.NoError(t, atomicfile.Write(path, []byte("former"), 0o600))
	}
	require.NoError(t, atomicfile.WriteUnsynced(status, []byte("new"), 0o600))
	require.NoError(t, atomicfile.Write(key, []byte("new"), 0o600))
	d.LosePower()
	text, err := os.ReadFile(key)
	require.NoError(t, err)
	require.Equal(t, "new", string(text))
	text, err = os.ReadFile(status)
	require.NoError(t, err)
	require.Empty(t, text, "this disk shows what a missing sync does")
}
