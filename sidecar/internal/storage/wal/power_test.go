//go:build linux

package wal_test

import (
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/host/atomicfile/disktest"
)

func TestAPowerLossKeepsWhatWasSynced(t *testing.T) {
	t.Parallel()
	d := disktest.New(t)
	path := filepath.Join(d.Root, "log")
	l := create(t, path, 1<<20)
	first := l.End()
	require.NoError(t, l.Append([]byte("synced")))
	require.NoError(t, l.Sync())
	require.NoError(t, l.Append([]byte("written")))
	require.NoError(t, l.Close())
	d.LosePower()
	got := replayed(t, path, first)
	require.Contains(t, [][]string{{"synced"}, {"synced", "written"}}, got) // the kernel may write at any time
}
