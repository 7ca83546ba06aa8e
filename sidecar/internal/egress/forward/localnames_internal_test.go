package forward

import (
	"context"
	"net/netip"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/net/dns/dnsmessage"

	"github.com/forgeyard/concurrency/shared/transport/lookup/lookuptest"
)

const (
	servFail = dnsmessage.RCodeServerFailure
	nxDomain = dnsmessage.RCodeNameError
)

func TestLocalName_IsAbsentOnlyIfEachSearchDomainDeniesIt(t *testing.T) {
	t.Parallel()
	respond := func(name string, header dnsmessage.Header) *loggedQuery {
		question := dnsmessage.Question{Name: dnsmessage.MustNewName(name), Type: dnsmessage.TypeA}
		m := dnsmessage.Message{Header: header, Questions: []dnsmessage.Question{question}}
		response, err := m.Pack()
		require.NoError(t, err)
		return &loggedQuery{response: response}
	}
	own := func(code dnsmessage.RCode) *loggedQuery { return respond("Board.", dnsmessage.Header{RCode: code}) }
	searched := func(code dnsmessage.RCode) *loggedQuery {
		return respond("board.lab.example.", dnsmessage.Header{RCode: code, RecursionAvailable: true})
	}
	silence := &loggedQuery{}
	referral := respond("board.lab.example.", dnsmessage.Header{})
	for _, c := range []struct {
		name     string
		queries  queryLog
		isAbsent bool
	}{
		{"SERVFAIL", queryLog{searched(nxDomain), own(servFail)}, true},
		{"REFUSED", queryLog{own(dnsmessage.RCodeRefused), searched(nxDomain)}, true},
		{"no search domain", queryLog{own(servFail)}, true},
		{"a search domain has only the other family", queryLog{searched(dnsmessage.RCodeSuccess), own(servFail)}, true},
		{"a search domain fails", queryLog{searched(nxDomain), searched(servFail), own(servFail)}, false},
		{"a later search domain refuses", queryLog{own(servFail), searched(dnsmessage.RCodeRefused)}, false},
		{"a search domain has a referral", queryLog{referral, own(servFail)}, false},
		{"a server is silent", queryLog{silence, own(servFail)}, false},
		{"the query is not understood", queryLog{own(dnsmessage.RCodeFormatError)}, false},
		{"no query", nil, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			require.Equal(t, c.isAbsent, c.queries.showsAbsence("board"))
		})
	}
}

func TestLocalName_ClosesNoPortAfterAnErrorResponse(t *testing.T) {
	const closed = "provider-unreachable"
	timeOut := func(s *lookuptest.Server) { s.TimeOutFor(dnsmessage.TypeA) }
	for _, c := range []struct {
		name        string
		host        string
		breakServer func(*lookuptest.Server)
		want        string
	}{
		{"a bare label", "board", nil, "all"},
		{"a name of mDNS", "board.local", nil, "all"},
		{"a domain below local", "board.corp.local", nil, closed},
		{"another domain", "board.example", nil, closed},
		{"a server that is down", "board", (*lookuptest.Server).Refuse, closed},
		{"a timeout", "board", timeOut, closed},
	} {
		t.Run(c.name, func(t *testing.T) {
			server := lookuptest.Start(t)
			server.SetResponseCodes(func(q dnsmessage.Question) dnsmessage.RCode {
				if q.Name.String() == c.host+"." {
					return servFail
				}
				return nxDomain
			})
			if c.breakServer != nil {
				c.breakServer(server)
			}
			n := listHostForProd(t, c.host)
			require.Equal(t, c.want, n.dial("192.0.2.2:22"))
			require.Equal(t, c.want != closed, n.log.FilterMessageSnippet("does not exist").Len() == 1)
		})
	}
}

func TestLocalName_ExistsIfItHasAnAddressOfTheOtherFamily(t *testing.T) {
	lookuptest.Start(t).SetResponseCodes(func(q dnsmessage.Question) dnsmessage.RCode {
		switch {
		case q.Name.String() != "board.":
			return nxDomain
		case q.Type == dnsmessage.TypeAAAA:
			return servFail
		}
		return dnsmessage.RCodeSuccess
	})
	require.Equal(t, "provider-unreachable", listHostForProd(t, "board").dial("[2001:db8::2]:22"))
}

func TestLocalName_KeepsItsKnownAddress(t *testing.T) {
	t.Parallel()
	n := newFakeNames(t)
	n.loadProdBesideAll()
	require.Equal(t, "wrong-scope", n.dial("192.0.2.1:22"))

	for _, hasIPv6 := range []bool{false, true} {
		n.forwarder.resolver.lookUp = func(_ context.Context, network, _ string) ([]netip.Addr, error) {
			if hasIPv6 && family(network) == ipv6 {
				return []netip.Addr{netip.MustParseAddr("2001:db8::1")}, nil
			}
			return nil, errPresumedAbsent
		}
		n.clock.Advance(addressLifetime)
		require.Equal(t, "wrong-scope", n.dial("192.0.2.1:22"), "has IPv6: %v", hasIPv6)
	}
}

// listHostForProd returns a forwarder that asks the server of lookuptest.
func listHostForProd(t *testing.T, host string) *fakeNames {
	n := newFakeNames(t)
	n.forwarder.resolver.lookUp = lookUpListedHost
	n.load(Provider{Name: "prod", URL: "tcp://" + host + ":22", Scopes: onlyProd(t)}, Provider{Name: "all", URL: "connect://*"})
	return n
}
