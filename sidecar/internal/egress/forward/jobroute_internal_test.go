package forward

import (
	"net"
	"net/netip"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/net/dns/dnsmessage"

	"github.com/forgeyard/concurrency/shared/transport/lookup/lookuptest"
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

func TestDialCheckedAddress_AsksForTheOtherFamilyOnlyWithoutAnAddress(t *testing.T) {
	var askedForIPv6 atomic.Bool
	lookuptest.Start(t).SetResponseCodes(func(q dnsmessage.Question) dnsmessage.RCode {
		if q.Type == dnsmessage.TypeAAAA {
			askedForIPv6.Store(true)
		}
		return dnsmessage.RCodeSuccess
	})

	server, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer server.Close()
	_, port, _ := net.SplitHostPort(server.Addr().String())

	// Both addresses are refused as this machine before any connection. The refusal names the chosen one.
	dial := func(address string) error {
		w := destination{
			network:  "tcp",
			address:  "web.example:" + port,
			provider: Provider{URL: "connect://web.example:" + port},
			job:      &jobRoute{address: netip.MustParseAddrPort(net.JoinHostPort(address, port))},
		}
		_, err := w.dialCheckedAddress(t.Context(), nil)
		return err
	}
	require.ErrorContains(t, dial("127.0.0.1"), "127.0.0.1")
	require.False(t, askedForIPv6.Load())
	require.ErrorContains(t, dial("::1"), "127.0.0.1", "the sidecar knows the name, so the job does not choose")
}
