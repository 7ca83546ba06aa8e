package main

import (
	"io/fs"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestInit_RejectsDevicesWithAnotherDirectory(t *testing.T) {
	t.Parallel()
	dir := dirWithCA(t)
	_, err := runInit(t, "token", "--dir", dir, "--devices")
	require.ErrorContains(t, err, "--devices is for the systemd unit")
	require.NoFileExists(t, filepath.Join(dir, "sidecar.yaml"))
}

func TestDropIn_CanBeLinkedTwiceAndOverwritesNothing(t *testing.T) {
	t.Parallel()
	shipped := filepath.Join(t.TempDir(), "devices.conf")
	link := filepath.Join(t.TempDir(), "unit.d", "devices.conf")
	require.ErrorIs(t, checkDropIn(shipped, link), fs.ErrNotExist)

	require.NoError(t, os.WriteFile(shipped, []byte("ours"), 0o644))
	for range 2 {
		require.NoError(t, checkDropIn(shipped, link))
		require.NoError(t, linkDropIn(shipped, link))
	}
	target, err := os.Readlink(link)
	require.NoError(t, err)
	require.Equal(t, shipped, target)

	require.NoError(t, os.Remove(link))
	require.NoError(t, os.WriteFile(link, []byte("the operator's"), 0o644))
	require.ErrorContains(t, checkDropIn(shipped, link), "is not overwritten")
}
