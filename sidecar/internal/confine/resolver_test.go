//go:build linux

package confine

import (
	"bytes"
	"context"
	"net"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/net/dns/dnsmessage"

	"github.com/forgeyard/concurrency/shared/clock/clocktest"
	"github.com/forgeyard/concurrency/sidecar/internal/jobnet"
)

var nameServer = netip.MustParseAddrPort("192.0.2.53:53")

// newTestResolver has a sidecar that knows nothing but these names. It returns the job's log too.
func newTestResolver(t *testing.T, known map[string]jobnet.LookupResponse) (*resolver, *[]string) {
	e, log := newTestExplainer(t)
	return &resolver{
		resolverConfig: e.names.resolver,
		ctx:            t.Context(),
		clock:          clocktest.New(time.Unix(0, 0)),
		names:          e.names,
		explainer:      e,
		askSidecar:     func(_ context.Context, host string) jobnet.LookupResponse { return known[host] },
		isListed:       func(string) bool { return false },
	}, log
}

func buildMessage(t testing.TB, header dnsmessage.Header, kind dnsmessage.Type, answers, additionals []dnsmessage.Resource) []byte {
	question := dnsmessage.Question{Name: dnsmessage.MustNewName("WWW.example."), Type: kind, Class: dnsmessage.ClassINET}
	message := dnsmessage.Message{Header: header, Questions: []dnsmessage.Question{question}, Answers: answers, Additionals: additionals}
	packed, err := message.Pack()
	require.NoError(t, err)
	return packed
}

func newRecord(name string, body dnsmessage.ResourceBody) dnsmessage.Resource {
	return dnsmessage.Resource{Header: dnsmessage.ResourceHeader{Name: dnsmessage.MustNewName(name), Class: dnsmessage.ClassINET}, Body: body}
}

// buildAliasResponse gives www.example the address web1, and mail.example the next one.
func buildAliasResponse(t testing.TB) []byte {
	return buildMessage(t, dnsmessage.Header{Response: true}, dnsmessage.TypeA, []dnsmessage.Resource{
		newRecord("www.example.", &dnsmessage.CNAMEResource{CNAME: dnsmessage.MustNewName("web1.example.")}),
		newRecord("web1.example.", &dnsmessage.AResource{A: web1.As4()}),
	}, []dnsmessage.Resource{newRecord("mail.example.", &dnsmessage.AResource{A: web1.Next().As4()})})
}

func TestNoteResponse_LearnsTheNamesAndChangesNothing(t *testing.T) {
	t.Parallel()
	r, log := newTestResolver(t, map[string]jobnet.LookupResponse{"www.example": {IsProxied: true}})
	response := buildAliasResponse(t)
	require.Equal(t, response, r.noteResponse(nameServer, bytes.Clone(response)))
	require.Equal(t, "www.example", r.names.describeHost(web1))
	require.Equal(t, "mail.example", r.names.describeHost(web1.Next()))
	require.Empty(t, *log)
}

func TestFindElsewhere_GivesAPlaceholderOnlyToANameBehindAProxy(t *testing.T) {
	t.Parallel()
	r, log := newTestResolver(t, map[string]jobnet.LookupResponse{
		"outside.example": {IsProxied: true}, "outside.example.shop.test": {IsProxied: true}, "inside.example": {Addresses: []netip.Addr{web1}},
	})
	require.Empty(t, r.findElsewhere("unknown.example", false))
	require.Empty(t, r.findElsewhere("outside.example.shop.test", false), "a client only tries that name")
	require.Equal(t, []netip.Addr{web1}, r.findElsewhere("inside.example", false))
	require.Empty(t, *log)

	found := r.findElsewhere("outside.example", false)
	require.Len(t, found, 1)
	_, isPlaceholder := r.names.listNames(found[0])
	require.True(t, isPlaceholder)
	require.Len(t, *log, 1)
	require.Contains(t, (*log)[0], "it has the address "+found[0].String())
}

// startEchoingNameServer responds to each query with the query itself.
func startEchoingNameServer(t *testing.T) netip.AddrPort {
	c, err := net.ListenUDP("udp", &net.UDPAddr{IP: net.IPv4(127, 0, 0, 1)})
	require.NoError(t, err)
	t.Cleanup(func() { c.Close() })
	go func() {
		query := make([]byte, 512)
		for n, from, err := c.ReadFrom(query); err == nil; n, from, err = c.ReadFrom(query) {
			_, _ = c.WriteTo(query[:n], from) // the test notices
		}
	}()
	return c.LocalAddr().(*net.UDPAddr).AddrPort()
}

func TestResolver_PassesOnLookupsAndNoUpdate(t *testing.T) {
	t.Parallel()
	const opcodeUpdate = 5
	r, log := newTestResolver(t, nil)
	server := startEchoingNameServer(t)
	lookup := buildMessage(t, dnsmessage.Header{ID: 1}, dnsmessage.TypeSRV, nil, nil)
	update := buildMessage(t, dnsmessage.Header{ID: 2, OpCode: opcodeUpdate}, dnsmessage.TypeSOA, nil, nil)
	ask := func(query []byte) []byte {
		m, err := parseDNS(query)
		require.NoError(t, err)
		response, err := r.answerDatagram(server, m, query)
		require.NoError(t, err)
		return response
	}
	require.Equal(t, lookup, ask(lookup))
	refusal := ask(update)
	m, err := parseDNS(refusal)
	require.NoError(t, err)
	require.Equal(t, dnsmessage.RCodeRefused, m.header.RCode)
	require.Len(t, *log, 1)

	var fromJob, toJob, toServer bytes.Buffer
	require.NoError(t, writeFramed(&fromJob, update))
	require.NoError(t, writeFramed(&fromJob, lookup))
	r.passQueries(&toServer, &toJob, &fromJob, server)
	require.Equal(t, lookup, toServer.Bytes()[2:], "over TCP")
	require.Equal(t, refusal, toJob.Bytes()[2:], "over TCP")
}

func FuzzParseDNS(f *testing.F) {
	f.Add(buildAliasResponse(f))
	f.Add(buildMessage(f, dnsmessage.Header{}, dnsmessage.TypeAAAA, nil, nil))
	f.Fuzz(func(t *testing.T, message []byte) {
		m, err := parseDNS(message)
		if err != nil {
			return
		}
		response, err := m.buildResponse(dnsmessage.RCodeSuccess, slices.Repeat([]netip.Addr{web1, netip.IPv6Loopback()}, 20))
		if err != nil { // the client gets no response
			return
		}
		require.LessOrEqual(t, len(response), 512)
		own, err := parseDNS(response)
		require.NoError(t, err)
		require.Equal(t, m.header.ID, own.header.ID)
		require.Equal(t, m.host(), own.host())
		require.Equal(t, m.isForAddresses(), len(own.addresses) == 1)
	})
}

const resolveCall = `{"method":"io.systemd.Resolve.ResolveHostname","parameters":{"name":"WEB1.","flags":0}}`

func TestNoteResolveReply_LearnsBothSpellings(t *testing.T) {
	t.Parallel()
	r, _ := newTestResolver(t, nil)
	reply := []byte(`{"parameters":{"addresses":[{"ifindex":2,"family":2,"address":[192,0,2,10]}],"name":"web1.corp.example","flags":1}}`)
	require.Equal(t, reply, r.noteResolveReply(parseResolveCall([]byte(resolveCall)), reply))
	names, _ := r.names.listNames(web1)
	require.Equal(t, []jobnet.Name{{Spellings: []string{"web1.corp.example", "web1"}, IsLookedUp: true, IsForeign: true}}, names)
}

func FuzzResolveMessages(f *testing.F) {
	f.Add(resolveCall + "\x00" + string(buildResolveReply("web1", []netip.Addr{web1})) + "\x00")
	f.Add(`{"error":"io.systemd.Resolve.NoSuchResourceRecord"}` + "\x00{")
	f.Fuzz(func(t *testing.T, stream string) {
		names := newNameBook(resolverConfig{})
		r := &resolver{ctx: t.Context(), names: names, askSidecar: func(context.Context, string) (none jobnet.LookupResponse) { return none }}
		var passed strings.Builder
		copyMessages(&passed, strings.NewReader(stream), func(message []byte) []byte { return r.noteResolveReply(parseResolveCall(message), message) })
		require.Equal(t, stream[:strings.LastIndexByte(stream, 0)+1], passed.String(), "each whole message, as it is")
	})
}
