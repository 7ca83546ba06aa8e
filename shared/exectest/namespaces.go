package exectest

import (
	"os"
	"os/exec"
	"testing"

	"github.com/stretchr/testify/require"
)

// NeedNamespaces skips a test that makes network namespaces as root and as another user, where it
// cannot. Where CI is set it fails instead.
func NeedNamespaces(t testing.TB) {
	t.Helper()
	out, err := exec.Command("unshare", "--net", "setpriv", "--reuid=65534", "--regid=65534", "--clear-groups", "unshare", "--map-root-user", "--net", "true").CombinedOutput()
	if err != nil {
		require.Empty(t, os.Getenv("CI"), "this test needs root, and user namespaces for other users: %v: %s", err, out)
		t.Skipf("needs root, and user namespaces for other users: %v: %s", err, out)
	}
}
