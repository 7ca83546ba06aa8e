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
