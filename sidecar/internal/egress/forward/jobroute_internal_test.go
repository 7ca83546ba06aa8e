package forward

import (
	"net"
	"net/netip"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/net/dns/dnsmessage"

	"github.com/forgeyard/concurrency/shared/tunnel/lookup/lookuptest"
)

func TestDialCheckedAddress_LetsNoJobChooseTheAddressAfterATimeout(t *testing.T) {
	lookuptest.Start(t).TimeOutFor(dnsmessage.TypeA)

	// If the address of the job counted, its check would refuse it as this machine.
	route := &jobRoute{address: netip.MustParseAddrPort("127.0.0.1:22")}
	w := destination{address: "web.example:22", provider: Provider{URL: "connect://web.example:22"}, job: route}
	_, err := w.dialCheckedAddress(t.Context(), nil)
	require.ErrorAs(t, err, new(*net.DNSError))
}
