package exectest

import (
	"fmt"
	"os"
	"os/exec"
	"testing"

	"github.com/stretchr/testify/require"
)

// NeedRoot skips a test unless it runs as root. Where CI is set it fails instead. what says why, as in
// "to act as another user".
func NeedRoot(t testing.TB, what string) {
	t.Helper()
	if os.Geteuid() != 0 {
		require.Empty(t, os.Getenv("CI"), "this test needs root %s", what)
		t.Skipf("needs root %s", what)
	}
}

// NeedNamespaces skips a test that makes network namespaces as root and as another user, where it
// cannot. Where CI is set it fails instead.
func NeedNamespaces(t testing.TB) {
	t.Helper()
	needCommand(t, "root, and user namespaces for other users",
		"unshare", "--net", "setpriv", "--reuid=65534", "--regid=65534", "--clear-groups", "unshare", "--map-root-user", "--net", "true")
}

// NeedPrograms skips a test unless these programs are installed. Where CI is set it fails instead.
func NeedPrograms(t testing.TB, names ...string) {
	t.Helper()
	for _, name := range names {
		needCommand(t, name, "sh", "-c", `command -v "$0"`, name)
	}
}

// HideCgroups returns the prefix of a command line whose program sees no cgroups. It skips or fails as
// NeedNamespaces does. In a chroot that is no mount point, not even root can hide them.
func HideCgroups(t testing.TB) []string {
	t.Helper()
	if !HasCgroups(t) {
		return nil
	}
	prefix := []string{"unshare", "--mount", "sh", "-c", `mount -t tmpfs none /sys/fs/cgroup && exec "$0" "$@"`}
	needCommand(t, "root and a mount namespace to hide cgroups", append(prefix, "true")...)
	return prefix
}

// NeedProcFiles skips a test that counts the reads of a search for descendants, on a kernel without the files for
// that. Where CI is set it fails instead.
func NeedProcFiles(t testing.TB) {
	t.Helper()
	for _, path := range []string{"/proc/thread-self/io", "/proc/thread-self/children"} {
		if _, err := os.Stat(path); err != nil {
			require.Empty(t, os.Getenv("CI"), "this test needs %s: %v", path, err)
			t.Skipf("needs %s: %v", path, err)
		}
	}
}

// CountReadCalls returns the read calls so far of an entry of /proc, such as self or thread-self.
func CountReadCalls(entry string) (calls int, err error) {
	text, err := os.ReadFile("/proc/" + entry + "/io")
	if err != nil {
		return 0, err
	}
	_, err = fmt.Sscanf(string(text), "rchar: %d\nwchar: %d\nsyscr: %d", new(int), new(int), &calls)
	return calls, err
}

func needCommand(t testing.TB, what string, probe ...string) {
	t.Helper()
	SkipIfShort(t)
	if out, err := exec.Command(probe[0], probe[1:]...).CombinedOutput(); err != nil {
		require.Empty(t, os.Getenv("CI"), "this test needs %s: %v: %s", what, err, out)
		t.Skipf("needs %s: %v: %s", what, err, out)
	}
}
