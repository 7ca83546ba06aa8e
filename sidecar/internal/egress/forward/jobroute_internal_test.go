package forward

import (
	"net"
	"net/netip"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/net/dns/dnsmessage"

	"github.com/forgeyard/concurrency/shared/tunnel/lookup/lookuptest"
	"github.com/forgeyard/concurrency/sidecar/gate"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

func TestDialCheckedAddress_LetsNoJobChooseTheAddressAfterATimeout(t *testing.T) {
	lookuptest.Start(t).TimeOutFor(dnsmessage.TypeA)

	// If the address of the job counted, its check would refuse it as this machine.
	route := &jobRoute{address: netip.MustParseAddrPort("127.0.0.1:22")}
	w := destination{address: "web.example:22", provider: Provider{URL: "connect://web.example:22"}, job: route}
	_, err := w.dialCheckedAddress(t.Context(), nil)
	require.ErrorAs(t, err, new(*net.DNSError))
}

// A caching name server reports a failure when the server behind it is silent.
func TestDialCheckedAddress_LetsNoJobChooseAListedAddressAfterAFailure(t *testing.T) {
	lookuptest.Start(t).Refuse()
	names := newFakeNames(t)
	names.addresses["prod.example"] = "127.0.0.1"
	names.loadProdBesideAll()

	// If the address of the job counts, its check refuses it as this machine.
	dial := func(address string) error {
		route := &jobRoute{holds: []ownership.Term{staging(t)}, address: netip.MustParseAddrPort(address)}
		w := destination{tables: names.tables, address: "web.example:22", provider: Provider{URL: "connect://web.example:22"}, job: route}
		_, err := w.dialCheckedAddress(t.Context(), nil)
		return err
	}
	require.ErrorAs(t, dial("127.0.0.1:22"), new(*net.DNSError))
	require.ErrorAs(t, dial("127.0.0.2:22"), new(*gate.Refusal), "no other scope has this address")
}
