//go:build linux

package disktest

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/forgeyard/concurrency/shared/testkit/exectest"
)

// Disk is a file system that treats a rename as XFS does: the new name can be on the disk
// before the data is.
type Disk struct {
	Root  string // its folder
	t     *testing.T
	image string
}

// New mounts an empty file system for the time of the test. It skips the test where it may not.
func New(t *testing.T) Disk {
	t.Helper()
	exectest.NeedRoot(t, "to mount a file system")
	d := Disk{Root: t.TempDir(), t: t, image: filepath.Join(t.TempDir(), "image")}
	require.NoError(t, os.WriteFile(d.image, nil, 0o600))
	require.NoError(t, os.Truncate(d.image, 16<<20))
	d.runCommand("mkfs.ext4", "-q", d.image)
	d.mount()
	t.Cleanup(func() { d.runCommand("umount", d.Root) })
	return d
}

func (d Disk) runCommand(name string, args ...string) {
	d.t.Helper()
	out, err := exec.Command(name, args...).CombinedOutput()
	require.NoError(d.t, err, "%s: %s", name, out)
}

func (d Disk) mount() {
	d.t.Helper()
	d.runCommand("mount", "-o", "loop,noauto_da_alloc", d.image, d.Root)
}

// LosePower drops what the disk does not have.
func (d Disk) LosePower() {
	d.t.Helper()
	// EXT4_IOC_SHUTDOWN with EXT4_GOING_FLAGS_NOLOGFLUSH, include/uapi/linux/ext4.h.
	const shutdown, noLogFlush = 0x8004587d, 2
	root, err := os.Open(d.Root)
	require.NoError(d.t, err)
	require.NoError(d.t, unix.IoctlSetPointerInt(int(root.Fd()), shutdown, noLogFlush))
	require.NoError(d.t, root.Close())
	d.runCommand("umount", d.Root)
	// The mount namespace of another test can keep the dead file system alive, and mount(8) would
	// reuse its loop device. A new file gets a new one.
	d.runCommand("cp", d.image, d.image+".new")
	require.NoError(d.t, os.Rename(d.image+".new", d.image))
	d.mount()
}
