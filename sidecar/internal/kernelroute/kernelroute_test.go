package kernelroute_test

import (
	"net"
	"net/netip"
	"os"
	"os/exec"
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/forgeyard/concurrency/shared/testkit/exectest"
	"github.com/forgeyard/concurrency/sidecar/internal/kernelroute"
)

// enterOwnNetwork returns the loopback of a new network namespace. If it returns nil, a child has run the test there.
func enterOwnNetwork(t *testing.T) netlink.Link {
	const marker = "KERNELROUTE_TEST_CHILD"
	if os.Getenv(marker) == "" {
		exectest.NeedNamespaces(t)
		child := exec.CommandContext(t.Context(), "unshare", "--map-root-user", "--net", os.Args[0], "-test.run=^"+t.Name()+"$")
		child.Env = append(os.Environ(), marker+"=1")
		out, err := child.CombinedOutput()
		require.NoError(t, err, "%s", out)
		return nil
	}
	loopback, err := netlink.LinkByName("lo")
	require.NoError(t, err)
	require.NoError(t, netlink.LinkSetUp(loopback))
	return loopback
}

func TestFind_GivesEachCallerItsOwnResponse(t *testing.T) {
	t.Parallel()
	if enterOwnNetwork(t) == nil {
		return
	}
	var callers sync.WaitGroup
	for caller := range byte(8) {
		callers.Go(func() {
			own := netip.AddrFrom4([4]byte{127, 0, 1, caller})
			for range 100 {
				_, err := kernelroute.Find(netip.MustParseAddr("192.0.2.1"))
				assert.ErrorIs(t, err, unix.ENETUNREACH)
				routes, err := kernelroute.Find(own)
				if assert.NoError(t, err) {
					assert.Equal(t, own.String(), routes[0].Dst.IP.String())
				}
			}
		})
	}
	callers.Wait()
}

func TestFind_SeesANewRoute(t *testing.T) {
	t.Parallel()
	loopback := enterOwnNetwork(t)
	if loopback == nil {
		return
	}
	address := netip.MustParseAddr("192.0.2.1")
	_, err := kernelroute.Find(address)
	require.ErrorIs(t, err, unix.ENETUNREACH)

	require.NoError(t, netlink.AddrAdd(loopback, &netlink.Addr{IPNet: netlink.NewIPNet(net.IP(address.AsSlice()))}))
	routes, err := kernelroute.Find(address)
	require.NoError(t, err)
	require.Equal(t, unix.RTN_LOCAL, routes[0].Type)
}
