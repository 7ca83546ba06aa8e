package egress_test

import (
	"net"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/sidecar/internal/egress"
)

// TestTheKernelNamesTheCaller, over every kind of address that a sidecar may listen on.
func TestTheKernelNamesTheCaller(t *testing.T) {
	t.Parallel()
	for network, address := range map[string]string{"tcp4": "127.0.0.1:0", "tcp6": "[::1]:0", "unix": filepath.Join(t.TempDir(), "s")} {
		l, err := net.Listen(network, address)
		if err != nil && network == "tcp6" {
			t.Log("this machine has no IPv6:", err)
			continue
		}
		require.NoError(t, err)
		defer l.Close()
		caller, err := net.Dial(network, l.Addr().String())
		require.NoError(t, err)
		defer caller.Close()
		c, err := l.Accept()
		require.NoError(t, err)
		defer c.Close()
		uid, err := egress.CallerUID(c)
		require.NoError(t, err, network)
		require.EqualValues(t, os.Getuid(), uid, network)
	}
}
