package forward

import (
	"net"
	"net/netip"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// staging is the hold of the tests in this package.
func staging(t *testing.T) ownership.Term {
	s, err := scope.Parse("acme/environment:staging")
	require.NoError(t, err)
	return ownership.Term{Scope: s}
}

// onlyProd are the scopes of a provider that staging may not use.
func onlyProd(t *testing.T) scope.Patterns {
	pattern, err := scope.ParsePattern("acme/environment:prod")
	require.NoError(t, err)
	return scope.Patterns{pattern}
}

// TestTrap19_NoNameLeadsToThisMachine, whatever address of it the name has.
func TestTrap19_NoNameLeadsToThisMachine(t *testing.T) {
	t.Parallel()
	own, err := net.InterfaceAddrs()
	require.NoError(t, err)
	wild := destination{address: "wild.example.com:443", provider: Provider{URL: "connect://*.example.com:443"}}
	for _, a := range own {
		to := netip.AddrPortFrom(netip.MustParsePrefix(a.String()).Addr(), 443).String()
		require.Error(t, wild.checkDialedAddress(to), to)
		require.NoError(t, destination{provider: Provider{URL: ConnectURL(to)}}.checkDialedAddress(to), "the configuration names it")
	}
	require.NoError(t, wild.checkDialedAddress("203.0.113.9:443"))
}

func TestAnyHost_LeavesThisMachineAndItsLinkClosed(t *testing.T) {
	t.Parallel()
	providers := newProviderTable([]Provider{{Name: "all", URL: "connect://*"}, {Name: "listed", URL: "connect://127.0.0.2:22"}})
	for target, isAllowed := range map[string]bool{
		"192.0.2.7:22": true, "192.0.2.7:25": true, "127.0.0.2:22": true,
		"127.0.0.1:22": false, "[::1]:443": false, "[fe80::1]:80": false, "169.254.0.1:80": false,
	} {
		w := newStagingCaller(t, providers)
		require.Nil(t, w.selectTarget(target), target)
		require.Equal(t, isAllowed, w.checkDialedAddress(target) == nil, target)
	}
}

func TestSelectTarget_LetsNoWiderPatternLeadToAHostOfOtherScopes(t *testing.T) {
	t.Parallel()
	providers := newProviderTable([]Provider{
		{URL: "connect://db.prod.example:22"}, {URL: "connect://*.eu.prod.example:22"}, {URL: "connect://*:22"},
		{URL: "connect://*.prod.example:22", Scopes: onlyProd(t)}, {URL: "connect://vault.eu.prod.example:22", Scopes: onlyProd(t)},
		{URL: "connect://*:22", Scopes: onlyProd(t)},
	})
	for target, isAllowed := range map[string]bool{
		"web.prod.example:22": false, "vault.eu.prod.example:22": false,
		"db.prod.example:22": true, "web.eu.prod.example:22": true, "web.example:22": true,
	} {
		w := newStagingCaller(t, providers)
		require.Equal(t, isAllowed, w.selectTarget(target) == nil, target)
	}
}

func TestSelectTarget_LetsNoAddressLeadPastItsName(t *testing.T) {
	t.Parallel()
	providers := newProviderTable([]Provider{
		{Name: "prod", URL: "tcp://prod.example:22", Scopes: onlyProd(t)}, {Name: "web", URL: "tcp://web.example:22"},
		{Name: "all", URL: "connect://*", ReadOnly: true},
	})
	names := newFakeNames(t)
	names.addresses = map[string]string{"prod.example": "192.0.2.1", "web.example": "192.0.2.2"}
	addresses := newAddressBook(providers, names.forwarder.resolver, names.clock)
	for target, want := range map[string]string{
		"192.0.2.1:22": "refused", "[::ffff:192.0.2.1]:22": "refused", "192.0.2.2:22": "all",
		"192.0.2.3:22": "all without a fence", "192.0.2.1:80": "all without a fence",
	} {
		w := destination{targets: providers, tables: &Tables{named: providers, addresses: addresses}, hold: staging(t)}
		refused := w.selectTarget(target)
		require.Equal(t, want, describeReading(reading{dest: w, refused: refused}), target)
	}
}

func TestSelectTarget_LetsNoDomainLeadPastAHostOfAnotherScheme(t *testing.T) {
	t.Parallel()
	domain := Provider{Name: "shop", URL: "connect://*.shop.example:22", ReadOnly: true}
	all := newProviderTable([]Provider{
		domain, {Name: "prod", URL: "tcp://prod.shop.example:22", Scopes: onlyProd(t)}, {Name: "web", URL: "tcp://web.shop.example:22"},
	})
	for target, want := range map[string]string{
		"prod.shop.example:22": "refused", "web.shop.example:22": "shop", "other.shop.example:22": "shop without a fence",
	} {
		w := destination{targets: newProviderTable([]Provider{domain}), tables: &Tables{named: all, addresses: newAddressBook(all, nil, nil)}, hold: staging(t)}
		refused := w.selectTarget(target)
		require.Equal(t, want, describeReading(reading{dest: w, refused: refused}), target)
	}
}

func TestChooseProvider_KeepsTheHostsOfAPlaceholderForTheirScopes(t *testing.T) {
	t.Parallel()
	providers := newProviderTable([]Provider{
		{Name: "all", URL: "connect://*"},
		{Name: "board", URL: "tcp://env-{name}.shop.example:22"},
		{Name: "by-label", URL: "tcp://{labels.host}:22"},
		{Name: "listed", URL: "tcp://env-tools.shop.example:22"},
	})
	for host, want := range map[string]string{
		"env-staging.shop.example": "board", "env-prod.shop.example": "refused", "env-tools.shop.example": "listed", "web.shop.example": "all",
	} {
		holds := []ownership.Term{staging(t)}
		require.Equal(t, want, describeReading(providers.chooseProvider(holds, []string{host}, 22)), host)
	}
}

// newStagingCaller is about to send CONNECT. It resolves no listed name.
func newStagingCaller(t *testing.T, providers *providerTable) destination {
	return destination{tables: &Tables{named: providers, addresses: &addressBook{}}, targets: providers, hold: staging(t)}
}
