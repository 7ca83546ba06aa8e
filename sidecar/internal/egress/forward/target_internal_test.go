package forward

import (
	"net"
	"net/netip"
	"slices"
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
	slices.SortStableFunc(providers, comparePrecision)
	for target, isAllowed := range map[string]bool{
		"192.0.2.7:22": true, "127.0.0.2:22": true, "127.0.0.1:22": false, "[::1]:443": false, "[fe80::1]:80": false, "169.254.0.1:80": false,
	} {
		w := destination{targets: providers}
		require.Nil(t, w.selectTarget(target), target)
		require.Equal(t, isAllowed, w.checkDialedAddress(target) == nil, target)
	}
	require.NotNil(t, (&destination{targets: providers}).selectTarget("192.0.2.7:25"), "no usual port")
}

func TestSelectTarget_LetsNoWiderPatternLeadToAHostOfOtherScopes(t *testing.T) {
	t.Parallel()
	own := []Provider{{URL: "connect://db.prod.example:22"}, {URL: "connect://*.eu.prod.example:22"}, {URL: "connect://*:22"}}
	others := []Provider{{URL: "connect://*.prod.example:22"}, {URL: "connect://vault.eu.prod.example:22"}, {URL: "connect://*:22"}}
	for target, isAllowed := range map[string]bool{
		"web.prod.example:22": false, "vault.eu.prod.example:22": false,
		"db.prod.example:22": true, "web.eu.prod.example:22": true, "web.example:22": true,
	} {
		w := destination{targets: own, others: others}
		require.Equal(t, isAllowed, w.selectTarget(target) == nil, target)
	}
}
