package exectest

import (
	"os"
	"runtime"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"
)

// CoverEtc gives the calling goroutine, and the programs that it starts, a private copy of /etc without
// /etc/forgeyard. Subtests run on other goroutines, so they see the /etc of the machine.
func CoverEtc(t testing.TB) {
	t.Helper()
	NeedRoot(t, "a private /etc")
	NeedNamespaces(t)
	layers := t.TempDir()
	runtime.LockOSThread() // for good: the thread ends with the test
	require.NoError(t, unix.Unshare(unix.CLONE_NEWNS))
	require.NoError(t, unix.Mount("", "/", "", unix.MS_REC|unix.MS_PRIVATE, ""))
	require.NoError(t, unix.Mount("tmpfs", layers, "tmpfs", 0, ""))
	t.Cleanup(func() { require.NoError(t, unix.Unmount(layers, unix.MNT_DETACH)) })
	require.NoError(t, os.Mkdir(layers+"/upper", 0o755))
	require.NoError(t, os.Mkdir(layers+"/work", 0o755))
	require.NoError(t, unix.Mount("overlay", "/etc", "overlay", 0, "lowerdir=/etc,upperdir="+layers+"/upper,workdir="+layers+"/work"))
	require.NoError(t, os.RemoveAll("/etc/forgeyard"))
}
