//go:build linux

package confine

import (
	"encoding/binary"
	"net/netip"
	"strings"

	"golang.org/x/net/dns/dnsmessage"
	"golang.org/x/sys/unix"
)

const (
	ipv4HeaderLen = 20
	ipv6HeaderLen = 40
	tcpHeaderLen  = 20
	udpHeaderLen  = 8
	icmpHeaderLen = 8
	dnsPort       = 53
)

// attempt is where a job has tried to send something.
type attempt struct {
	to   netip.AddrPort
	udp  bool
	name string // that it has asked a name server for
}

// ipPacket is a packet without its IP header. It may be truncated.
type ipPacket struct {
	from, to netip.Addr
	protocol byte
	payload  []byte
}

func parseIP(b []byte) (p ipPacket) {
	switch {
	case len(b) >= ipv6HeaderLen && b[0]>>4 == 6:
		return ipPacket{netip.AddrFrom16([16]byte(b[8:])), netip.AddrFrom16([16]byte(b[24:])), b[6], b[ipv6HeaderLen:]}
	case len(b) >= ipv4HeaderLen && b[0]>>4 == 4 && len(b) >= int(b[0]&0xf)*4:
		return ipPacket{netip.AddrFrom4([4]byte(b[12:])), netip.AddrFrom4([4]byte(b[16:])), b[9], b[(b[0]&0xf)*4:]}
	}
	return p
}

// parseBlockedAttempt reads a captured packet. Without a gateway, a connection to another machine counts when
// it begins. Everything else counts when the kernel refuses it, because the job may have servers of its own.
func parseBlockedAttempt(b []byte) (a attempt, blocked bool) {
	p := parseIP(b)
	switch data := p.payload; {
	case p.protocol == unix.IPPROTO_TCP && len(data) >= tcpHeaderLen:
		if data[13]&(tcpSYN|tcpACK) == tcpSYN {
			return attempt{to: netip.AddrPortFrom(p.to, binary.BigEndian.Uint16(data[2:]))}, !p.to.IsLoopback()
		}
		// A closed port responds with RST, ACK and the sequence number 0 (RFC 9293, 3.10.7.1).
		return attempt{to: netip.AddrPortFrom(p.from, binary.BigEndian.Uint16(data))}, data[13] == tcpRST|tcpACK && binary.BigEndian.Uint32(data[4:]) == 0
	case len(data) >= icmpHeaderLen && (p.protocol == unix.IPPROTO_ICMP && data[0] == 3 || p.protocol == unix.IPPROTO_ICMPV6 && data[0] == 1):
		return parseRefusedDatagram(parseIP(data[icmpHeaderLen:])) // "destination unreachable" quotes the packet
	}
	return a, false
}

func parseRefusedDatagram(p ipPacket) (a attempt, blocked bool) {
	if p.protocol != unix.IPPROTO_UDP || len(p.payload) < udpHeaderLen {
		return a, false
	}
	a = attempt{to: netip.AddrPortFrom(p.to, binary.BigEndian.Uint16(p.payload[2:])), udp: true}
	var query dnsmessage.Parser
	if _, err := query.Start(p.payload[udpHeaderLen:]); err == nil && a.to.Port() == dnsPort {
		if q, err := query.Question(); err == nil {
			a.name = strings.TrimSuffix(q.Name.String(), ".")
		}
	}
	return a, true
}
