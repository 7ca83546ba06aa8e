package exectest

import (
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// HasCgroups says whether this process sees control groups of version 2. In a chroot
// they are often not mounted.
func HasCgroups(t testing.TB) bool {
	t.Helper()
	mounts, err := os.ReadFile("/proc/self/mountinfo")
	require.NoError(t, err)
	return strings.Contains(string(mounts), " - cgroup2 ")
}

// NeedCgroups skips a test that makes control groups where it cannot. Where CI is set
// it fails instead.
func NeedCgroups(t testing.TB) {
	t.Helper()
	SkipIfShort(t)
	if os.Getuid() == 0 && HasCgroups(t) {
		return
	}
	require.Empty(t, os.Getenv("CI"), "this test needs root and a mounted cgroup2 file system")
	t.Skip("needs root and a mounted cgroup2 file system")
}
