package forward

import (
	"net"
	"net/netip"
	"testing"

	"github.com/stretchr/testify/require"
)

// TestTrap19_NoNameLeadsToThisMachine, whatever address of it the name has.
func TestTrap19_NoNameLeadsToThisMachine(t *testing.T) {
	t.Parallel()
	own, err := net.InterfaceAddrs()
	require.NoError(t, err)
	for _, a := range own {
		ip := netip.MustParsePrefix(a.String()).Addr()
		to := netip.AddrPortFrom(ip, 443).String()
		require.Error(t, destination{address: "wild.example.com:443"}.checkResolvedAddress(to), to)
		require.NoError(t, destination{address: to}.checkResolvedAddress(to), "the configuration names it")
	}
	require.NoError(t, destination{address: "wild.example.com:443"}.checkResolvedAddress("203.0.113.9:443"))
}

func TestAnyHost_LeavesThisMachineAndItsLinkClosed(t *testing.T) {
	t.Parallel()
	providers := expandAnyHost([]Provider{{Name: "all", URL: "connect://*"}, {Name: "listed", URL: "connect://127.0.0.2:22"}})
	for target, isAllowed := range map[string]bool{
		"192.0.2.7:22": true, "127.0.0.2:22": true, "127.0.0.1:22": false, "[::1]:443": false, "[fe80::1]:80": false, "169.254.0.1:80": false,
	} {
		w := destination{targets: providers}
		require.Nil(t, w.selectTarget(target), target)
		require.Equal(t, isAllowed, w.checkDialedAddress(target) == nil, target)
	}
	require.NotNil(t, (&destination{targets: providers}).selectTarget("192.0.2.7:25"), "no usual port")
}
