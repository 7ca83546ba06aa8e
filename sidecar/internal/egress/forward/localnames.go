package forward

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"slices"
	"strings"

	"golang.org/x/net/dns/dnsmessage"

	"github.com/forgeyard/concurrency/shared/transport/lookup"
)

// errPresumedAbsent stands for an error response that means "does not exist". It is weaker than a denial, so it
// never removes a known address.
var errPresumedAbsent = errors.New("no search domain has the name, and no name server resolves it by itself")

// isLocalName reports whether host is a bare label or NAME.local. systemd-resolved leaves such names to LLMNR
// and mDNS. If those are off, it responds with SERVFAIL or REFUSED (systemd issue 34101).
func isLocalName(host string) bool {
	label := strings.TrimSuffix(strings.ToLower(host), ".local")
	return !strings.Contains(label, ".")
}

// lookUpLocalName is like lookup.Addresses for one family, but can also fail with errPresumedAbsent.
//
// It reads the responses itself. The error of package net tells neither which search domain has failed, nor
// whether a server has responded at all.
func lookUpLocalName(ctx context.Context, network, host string) ([]netip.Addr, error) {
	var queries queryLog
	resolver := &net.Resolver{PreferGo: true, Dial: queries.dialNameServer}
	addresses, err := resolver.LookupNetIP(ctx, network, host)
	for i, address := range addresses {
		addresses[i] = address.Unmap()
	}
	if err == nil || ctx.Err() != nil { // after a cancel, the resolver may still write to the log
		return addresses, err
	}
	if !queries.showsAbsence(host) {
		return nil, err
	}
	otherFamily, _ := lookup.Addresses(ctx, "ip", host+".") // it fails if the name does not exist
	if len(otherFamily) > 0 {
		return nil, err // the server does resolve this name, so its failure is a real one
	}
	return nil, errPresumedAbsent
}

// queryLog has the queries of one lookup. For one family, the resolver sends them in turn, each on a new connection.
type queryLog []*loggedQuery

type loggedQuery struct {
	// response is empty or incomplete if the server has not responded.
	response []byte
}

// showsAbsence reports whether each search domain has denied host, and only host itself has got an error response.
func (l *queryLog) showsAbsence(host string) bool {
	hasErrorResponse := false
	for _, query := range *l {
		var m dnsmessage.Message
		if m.Unpack(query.response) != nil || len(m.Questions) != 1 {
			return false // a silent server may know the name
		}
		if isDenial(m) {
			continue
		}
		isForHostItself := strings.EqualFold(m.Questions[0].Name.String(), host+".")
		isError := m.RCode == dnsmessage.RCodeServerFailure || m.RCode == dnsmessage.RCodeRefused
		if !isForHostItself || !isError {
			return false
		}
		hasErrorResponse = true
	}
	return hasErrorResponse
}

// isDenial reports whether a response says that the name does not exist, or has no address of the requested family.
func isDenial(m dnsmessage.Message) bool {
	if m.RCode != dnsmessage.RCodeSuccess {
		return m.RCode == dnsmessage.RCodeNameError
	}
	isReferral := !m.Authoritative && !m.RecursionAvailable
	isAddress := func(r dnsmessage.Resource) bool { return r.Header.Type == m.Questions[0].Type }
	return !isReferral && !slices.ContainsFunc(m.Answers, isAddress)
}

func (l *queryLog) dialNameServer(ctx context.Context, network, address string) (net.Conn, error) {
	query := &loggedQuery{}
	*l = append(*l, query)
	dial := net.DefaultResolver.Dial
	if dial == nil {
		dial = lookup.Dialer{}.DialContext
	}
	conn, err := dial(ctx, network, address)
	if err != nil {
		return nil, err
	}
	if udp, isUDP := conn.(*net.UDPConn); isUDP {
		return loggedPacketConn{UDPConn: udp, query: query}, nil
	}
	return &loggedStreamConn{Conn: conn, query: query}, nil
}

// loggedPacketConn is a net.PacketConn, by which the resolver chooses the framing of UDP.
type loggedPacketConn struct {
	*net.UDPConn
	query *loggedQuery
}

// Read keeps only its last result, because the resolver reads on after a packet that is not its response.
func (c loggedPacketConn) Read(p []byte) (int, error) {
	n, err := c.UDPConn.Read(p)
	c.query.response = slices.Clone(p[:n])
	return n, err
}

type loggedStreamConn struct {
	net.Conn
	query    *loggedQuery
	received []byte
}

// Read keeps what follows the length with which a message begins over TCP.
func (c *loggedStreamConn) Read(p []byte) (int, error) {
	const lengthSize = 2
	n, err := c.Conn.Read(p)
	c.received = append(c.received, p[:n]...)
	if len(c.received) > lengthSize {
		c.query.response = c.received[lengthSize:]
	}
	return n, err
}
