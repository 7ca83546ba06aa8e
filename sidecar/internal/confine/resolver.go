//go:build linux

package confine

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"net"
	"net/netip"
	"os"
	"slices"
	"sync"
	"time"

	"golang.org/x/net/dns/dnsmessage"
	"golang.org/x/sys/unix"

	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/sidecar/internal/jobnet"
)

const (
	dnsPort = 53
	// queryTimeout is longer than clients wait for one response.
	queryTimeout = 30 * time.Second
	// silenceTimeout is how long a name server may be silent, before the sidecar is asked. Clients wait 5 s.
	silenceTimeout = 2 * time.Second
	// maxQueries bounds the queries over UDP that wait for a response. Further ones are dropped.
	maxQueries = 1024
)

// resolver passes the job's queries to the name server that they are for, and notes the addresses in the
// responses. Queries are reads, so they need no lease.
type resolver struct {
	resolverConfig
	ctx        context.Context // ends with the job
	clock      clock.Clock
	running    *sync.WaitGroup
	names      *nameBook
	explainer  *explainer
	handshaker *handshaker
	queries    chan struct{} // has an element for each that waits

	askSidecar      func(ctx context.Context, host string) jobnet.LookupResponse
	isListed        func(host string) bool // a provider has this very name
	hasRemovedProxy bool
}

// isServer reports whether resolv.conf names an address.
func (r *resolver) isServer(at netip.AddrPort) bool {
	return at.Port() == dnsPort && slices.Contains(r.servers, at.Addr())
}

// offerNameServer passes the run a UDP socket for queries to an address. The unspecified one stands for all.
func offerNameServer(run runConn, address netip.Addr) error {
	fd, err := unix.Socket(jobnet.Family(address), unix.SOCK_DGRAM|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, 0)
	if err != nil {
		return fmt.Errorf("open a socket for DNS: %w", err)
	}
	socket := os.NewFile(uintptr(fd), "dns")
	errs := []error{
		unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_RCVBUF, captureBufferBytes),
		unix.SetsockoptInt(fd, unix.SOL_IP, unix.IP_FREEBIND, 1), // it responds from addresses that no interface has
	}
	if address.Is4() {
		errs = append(errs, unix.SetsockoptInt(fd, unix.SOL_IP, unix.IP_RECVORIGDSTADDR, 1))
	} else {
		errs = append(errs, unix.SetsockoptInt(fd, unix.SOL_IPV6, unix.IPV6_RECVORIGDSTADDR, 1), unix.SetsockoptInt(fd, unix.SOL_IPV6, unix.IPV6_V6ONLY, 1))
	}
	errs = append(errs, unix.Bind(fd, jobnet.ToSockaddr(netip.AddrPortFrom(address, dnsPort))))
	if err := errors.Join(errs...); err != nil {
		socket.Close()
		return fmt.Errorf("configure a socket for DNS: %w", err)
	}
	return run.pass(nameServerRequest, socket)
}

// serveDatagrams returns when the socket is closed.
func (r *resolver) serveDatagrams(c *net.UDPConn) {
	buffer, oob := make([]byte, math.MaxUint16), make([]byte, 64)
	for {
		n, oobn, _, from, err := c.ReadMsgUDPAddrPort(buffer, oob)
		if err != nil {
			return
		}
		query, sent := bytes.Clone(buffer[:n]), flow{from: from, to: parseDestination(oob[:oobn])}
		select {
		case r.queries <- struct{}{}:
			r.running.Go(func() {
				defer func() { <-r.queries }()
				r.serveDatagram(c, sent, query)
			})
		default:
		}
	}
}

func parseDestination(oob []byte) (to netip.AddrPort) {
	messages, _ := unix.ParseSocketControlMessage(oob) // none after an error
	for _, m := range messages {
		if at, err := unix.ParseOrigDstAddr(&m); err == nil {
			to = netip.AddrPortFrom(toAddrPort(at).Addr(), dnsPort)
		}
	}
	return to
}

// formatSource returns the control message that gives a datagram its source address.
func formatSource(address netip.Addr) []byte {
	if address.Is4() {
		return unix.PktInfo4(&unix.Inet4Pktinfo{Spec_dst: address.As4()})
	}
	return unix.PktInfo6(&unix.Inet6Pktinfo{Addr: address.As16()})
}

func (r *resolver) serveDatagram(c *net.UDPConn, sent flow, query []byte) {
	m, err := parseDNS(query)
	isOfOtherHost := sent.to.Addr().IsGlobalUnicast() // and so not on the link, where metadata services are
	if err != nil || !r.isServer(sent.to) && !isOfOtherHost {
		r.explainer.explainDatagram(sent.to)
		return
	}
	response, err := r.answerDatagram(sent.to, m, query)
	if why, isKnown := toUnreachable(err); isKnown {
		r.handshaker.rejectDatagram(sent, why)
	} else if err == nil {
		_, _, _ = c.WriteMsgUDPAddrPort(response, formatSource(sent.to.Addr()), sent.from) // the client asks again
	}
}

func toUnreachable(err error) (_ unreachable, isKnown bool) {
	switch {
	case errors.Is(err, unix.ECONNREFUSED):
		return portUnreachable(), true
	case errors.Is(err, unix.EHOSTUNREACH):
		return hostUnreachable(), true
	}
	return networkUnreachable(), errors.Is(err, unix.ENETUNREACH)
}

func (r *resolver) answerDatagram(server netip.AddrPort, m dnsMessage, query []byte) ([]byte, error) {
	if m.header.OpCode != opcodeQuery {
		return r.refuseWrite(server, m)
	}
	ctx, cancel := context.WithTimeout(r.ctx, queryTimeout)
	defer cancel()
	var response []byte
	var err error
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		response, err = exchangeDatagrams(ctx, server, query)
	}()
	mayAskSidecar := r.isServer(server) && m.isForAddresses()
	hasResponded := r.awaitResponse(ended, m.host()) && err == nil
	if mayAskSidecar && !hasResponded {
		if addresses := r.findElsewhere(m.host(), false); len(addresses) > 0 {
			return m.buildResponse(dnsmessage.RCodeSuccess, addresses)
		}
	}
	<-ended
	if err != nil {
		return nil, err
	}
	return r.noteResponse(server, response), nil
}

// awaitResponse returns false if the server is silent. It does not wait for a name that has a placeholder.
func (r *resolver) awaitResponse(ended <-chan struct{}, host string) bool {
	if _, isAssigned := r.names.findPlaceholder(host); isAssigned {
		return false
	}
	timer := r.clock.NewTimer(silenceTimeout)
	defer timer.Stop()
	select {
	case <-ended:
		return true
	case <-timer.C():
		return false
	}
}

func exchangeDatagrams(ctx context.Context, server netip.AddrPort, query []byte) ([]byte, error) {
	c, err := net.DialUDP("udp", nil, net.UDPAddrFromAddrPort(server))
	if err != nil {
		return nil, err
	}
	defer c.Close()
	defer context.AfterFunc(ctx, func() { c.Close() })()
	if _, err := c.Write(query); err != nil {
		return nil, err
	}
	response := make([]byte, math.MaxUint16)
	n, err := c.Read(response)
	return response[:n], err
}

// refuseWrite keeps an update of a zone from passing without a fence.
func (r *resolver) refuseWrite(server netip.AddrPort, m dnsMessage) ([]byte, error) {
	r.explainer.explainDNSWrite(server, r.isServer(server))
	return m.buildResponse(dnsmessage.RCodeRefused, nil)
}

// noteResponse returns the response for the job. That is the server's, unless only the sidecar can reach the name.
func (r *resolver) noteResponse(server netip.AddrPort, response []byte) []byte {
	m, err := parseDNS(response)
	if err != nil {
		return response
	}
	for host, addresses := range m.addresses {
		r.names.rememberLookup(host, addresses...)
	}
	if m.header.RCode == dnsmessage.RCodeSuccess || !m.isForAddresses() || !r.isServer(server) {
		return response
	}
	addresses := r.findElsewhere(m.host(), true)
	if own, err := m.buildResponse(dnsmessage.RCodeSuccess, addresses); len(addresses) > 0 && err == nil {
		return own
	}
	return response
}

// findElsewhere returns addresses for a name that a name server has not found, or none. A name that an HTTP proxy
// resolves gets a placeholder. With maySearch, the client may still find the name in a search domain.
func (r *resolver) findElsewhere(host string, maySearch bool) []netip.Addr {
	if address, isAssigned := r.names.findPlaceholder(host); isAssigned {
		return []netip.Addr{address}
	}
	// A pattern matches every name that a client tries with a search domain.
	if r.trimSearchDomain(host) != host && !r.isListed(host) {
		return nil
	}
	ctx, cancel := context.WithTimeout(r.ctx, queryTimeout)
	defer cancel()
	found := r.askSidecar(ctx, host)
	isOnlyElsewhere := found.IsProxied || len(found.Addresses) > 0
	if !isOnlyElsewhere && !r.hasRemovedProxy || maySearch && r.isFoundBySearch(host) {
		return nil
	}
	if !isOnlyElsewhere {
		r.explainer.explainLookupWithoutProxy(host)
		return nil
	}
	if !found.IsProxied {
		r.names.rememberLookup(host, found.Addresses...)
		return found.Addresses
	}
	address, ok := r.names.assignPlaceholder(host)
	if !ok {
		return nil
	}
	r.explainer.explainPlaceholder(host, address)
	return []netip.Addr{address}
}

func (r *resolver) isFoundBySearch(host string) bool {
	ctx, cancel := context.WithTimeout(r.ctx, silenceTimeout)
	defer cancel()
	_, err := net.DefaultResolver.LookupNetIP(ctx, "ip", host)
	return err == nil
}

// serveConnection is for DNS over TCP, to a server of resolv.conf. Any other server needs a provider.
func (r *resolver) serveConnection(a attempt, onAdmit func()) {
	server, err := (&net.Dialer{Timeout: queryTimeout}).DialContext(r.ctx, "tcp", a.to.String())
	if err != nil {
		r.passOnDialError(a, err)
		return
	}
	defer server.Close()
	onAdmit()
	job, err := r.handshaker.admitConn(r.ctx, a)
	if err != nil { // it has given up, or sends its SYN again
		return
	}
	defer job.Close()
	_ = job.SetLinger(-1) // it is open
	defer context.AfterFunc(r.ctx, func() { server.Close() })()
	r.running.Go(func() {
		r.passQueries(server, job, job, a.to)
		_ = server.(*net.TCPConn).CloseWrite() // it may be closed
	})
	for response, err := readFramed(server); err == nil; response, err = readFramed(server) {
		if writeFramed(job, r.noteResponse(a.to, response)) != nil {
			return
		}
	}
}

func (r *resolver) passOnDialError(a attempt, err error) {
	why, isKnown := toUnreachable(err)
	if errors.Is(err, unix.ECONNREFUSED) {
		r.handshaker.refuse(a)
	} else if isKnown {
		r.handshaker.reportUnreachable(a, why)
	}
}

func (r *resolver) passQueries(toServer, toJob io.Writer, fromJob io.Reader, at netip.AddrPort) {
	for query, err := readFramed(fromJob); err == nil; query, err = readFramed(fromJob) {
		m, err := parseDNS(query)
		to := toServer
		if err == nil && m.header.OpCode != opcodeQuery {
			to = toJob
			query, err = r.refuseWrite(at, m)
		}
		if err != nil || writeFramed(to, query) != nil {
			return
		}
	}
}
