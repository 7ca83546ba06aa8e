//go:build linux

package sqlite_test

import (
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/authority/store/sqlite"
	"github.com/forgeyard/concurrency/shared/host/atomicfile/disktest"
)

// The restore marker is written with package atomicfile, which waits for the disk.
func TestAPowerLossLeavesTheOutsideMemory(t *testing.T) {
	disk := disktest.New(t) // not parallel, as TestFC99_AFileThatWasPutBackIsNoticed
	cfg := config(t)
	cfg.MarkerPath = filepath.Join(disk.Root, "memory.json")
	s, err := sqlite.Open(t.Context(), cfg)
	require.NoError(t, err)
	_, err = s.RegisterReplica(t.Context(), store.Incarnation{ID: "I1"})
	require.NoError(t, err)
	_, err = s.Renew(t.Context(), store.Incarnation{ID: "I1"})
	require.NoError(t, err)
	require.NoError(t, s.Close()) // it releases the lock on the disk, and writes nothing there
	disk.LosePower()

	s, err = sqlite.Open(t.Context(), cfg)
	require.NoError(t, err)
	defer s.Close()
	st, err := s.RegisterReplica(t.Context(), store.Incarnation{ID: "I2"})
	require.NoError(t, err)
	require.False(t, st.MayHaveLostData, "the memory is as new as the file")
}
