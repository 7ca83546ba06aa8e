//go:build linux

package confine

import (
	"cmp"
	"encoding/binary"
	"math"
	"net/netip"
	"slices"
	"time"

	"golang.org/x/sys/unix"
)

const (
	ipv4HeaderLen = 20
	ipv6HeaderLen = 40
	tcpHeaderLen  = 20
	udpHeaderLen  = 8
	icmpHeaderLen = 8

	tcpSequenceOffset = 4
	tcpFlagsOffset    = 13

	udpDestinationOffset = 2
	udpLengthOffset      = 4
)

// Flags of a TCP header.
const (
	tcpSYN = 0x02
	tcpRST = 0x04
	tcpACK = 0x10
)

// closedPortSequence is the sequence number of the reset with which a closed port responds (RFC 9293, 3.10.7.1).
const closedPortSequence = 0

// Types of ICMP (RFC 792) and ICMPv6 (RFC 4443).
const (
	icmpUnreachable   = 3
	icmpEchoRequest   = 8
	icmpv6Unreachable = 1
	icmpv6EchoRequest = 128
)

// flow is one direction of a connection.
type flow struct{ from, to netip.AddrPort }

func (f flow) reverse() flow { return flow{from: f.to, to: f.from} }

// eventKind is what a captured packet says.
type eventKind int

const (
	otherEvent      eventKind = iota
	synSent                   // a connection begins
	portClosed                // the kernel has refused that SYN
	staleACKReset             // the sender rejects a segment of no connection of its own
	datagramRefused           // nothing has taken a UDP packet
	pingSent
	datagramSent
)

// event is a captured packet. Its flow is that of the SYN or datagram which it is about.
type event struct {
	kind eventKind
	flow
	sequence uint32 // of the SYN
	payload  []byte // of the datagram, or its beginning. It is valid until the next packet is read

	capturedAt time.Time // only under the default fence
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

// flow needs the first four bytes of TCP or UDP.
func (p ipPacket) flow() flow {
	return flow{
		from: netip.AddrPortFrom(p.from, binary.BigEndian.Uint16(p.payload)),
		to:   netip.AddrPortFrom(p.to, binary.BigEndian.Uint16(p.payload[2:])),
	}
}

func parseEvent(packet []byte) event {
	p := parseIP(packet)
	switch {
	case p.protocol == unix.IPPROTO_TCP && len(p.payload) >= tcpHeaderLen:
		return parseSegment(p)
	case p.isDatagramOfJob():
		return event{kind: datagramSent, flow: p.flow(), payload: p.payload[udpHeaderLen:]}
	case p.protocol == unix.IPPROTO_ICMP && len(p.payload) >= icmpHeaderLen:
		return parseICMP(p, icmpEchoRequest, icmpUnreachable)
	case p.protocol == unix.IPPROTO_ICMPV6 && len(p.payload) >= icmpHeaderLen:
		return parseICMP(p, icmpv6EchoRequest, icmpv6Unreachable)
	}
	return event{}
}

func parseSegment(p ipPacket) event {
	sequence := binary.BigEndian.Uint32(p.payload[tcpSequenceOffset:])
	acknowledged := binary.BigEndian.Uint32(p.payload[tcpSequenceOffset+4:])
	flags := p.payload[tcpFlagsOffset] & (tcpSYN | tcpRST | tcpACK)
	switch {
	case flags == tcpSYN:
		return event{kind: synSent, flow: p.flow(), sequence: sequence}
	case flags == tcpRST|tcpACK && sequence == closedPortSequence:
		return event{kind: portClosed, flow: p.flow().reverse(), sequence: acknowledged - 1}
	case flags == tcpRST:
		return event{kind: staleACKReset, flow: p.flow()}
	}
	return event{}
}

func parseICMP(p ipPacket, echoRequest, unreachable byte) event {
	quoted := parseIP(p.payload[icmpHeaderLen:])
	switch {
	case p.payload[0] == echoRequest:
		return event{kind: pingSent, from: netip.AddrPortFrom(p.from, 0), to: netip.AddrPortFrom(p.to, 0)}
	case p.payload[0] == unreachable && quoted.isDatagramOfJob():
		return event{kind: datagramRefused, flow: quoted.flow(), payload: quoted.payload[udpHeaderLen:]}
	}
	return event{}
}

// isDatagramOfJob is false for the quote of buildUnreachable, which has the length 0.
func (p ipPacket) isDatagramOfJob() bool {
	isUDP := p.protocol == unix.IPPROTO_UDP && len(p.payload) >= udpHeaderLen
	return isUDP && binary.BigEndian.Uint16(p.payload[udpLengthOffset:]) != 0
}

// unreachable is a code of "destination unreachable", for both families.
type unreachable struct{ ipv4, ipv6 byte }

func networkUnreachable() unreachable { return unreachable{ipv4: 0, ipv6: 0} }
func hostUnreachable() unreachable    { return unreachable{ipv4: 1, ipv6: 3} }
func portUnreachable() unreachable    { return unreachable{ipv4: 3, ipv6: 4} }

// buildReset returns the refusal of a SYN. Its sequence number lets it pass loopbackFilter.
func buildReset(syn flow, sequence uint32) []byte {
	segment := appendPorts(nil, syn.reverse())
	segment = binary.BigEndian.AppendUint32(segment, closedPortSequence+1)
	segment = binary.BigEndian.AppendUint32(segment, sequence+1)
	segment = append(segment, tcpHeaderLen/4<<4, tcpRST|tcpACK, 0, 0, 0, 0, 0, 0)
	p := ipPacket{from: syn.to.Addr(), to: syn.from.Addr(), protocol: unix.IPPROTO_TCP, payload: segment}
	binary.BigEndian.PutUint16(segment[16:], sumBytes(p.appendPseudoHeader(nil), segment))
	return p.marshal()
}

// buildUnreachable returns an ICMP error about a packet of TCP or UDP. It quotes the eight bytes by which the
// kernel finds the socket. For UDP, sequence stands for the length and the checksum.
func buildUnreachable(sent flow, protocol byte, sequence uint32, why unreachable) []byte {
	start := binary.BigEndian.AppendUint32(appendPorts(nil, sent), sequence)
	quoted := ipPacket{from: sent.from.Addr(), to: sent.to.Addr(), protocol: protocol, payload: start}
	message := append(make([]byte, icmpHeaderLen), quoted.marshal()...)
	p := ipPacket{from: quoted.to, to: quoted.from, protocol: unix.IPPROTO_ICMP, payload: message}
	message[0], message[1] = icmpUnreachable, why.ipv4
	var pseudoHeader []byte
	if p.to.Is6() {
		p.protocol = unix.IPPROTO_ICMPV6
		message[0] = icmpv6Unreachable
		message[1] = why.ipv6
		pseudoHeader = p.appendPseudoHeader(nil)
	}
	binary.BigEndian.PutUint16(message[2:], sumBytes(pseudoHeader, message))
	return p.marshal()
}

func buildDatagram(d datagram) []byte {
	message := binary.BigEndian.AppendUint16(appendPorts(nil, d.flow), uint16(udpHeaderLen+len(d.payload)))
	message = slices.Concat(message, []byte{0, 0}, d.payload)
	p := ipPacket{from: d.from.Addr(), to: d.to.Addr(), protocol: unix.IPPROTO_UDP, payload: message}
	padding := make([]byte, len(message)%2)
	sum := sumBytes(p.appendPseudoHeader(nil), message, padding)
	binary.BigEndian.PutUint16(message[6:], cmp.Or(sum, math.MaxUint16)) // 0 would stand for none (RFC 768)
	return p.marshal()
}

func appendPorts(b []byte, f flow) []byte {
	return binary.BigEndian.AppendUint16(binary.BigEndian.AppendUint16(b, f.from.Port()), f.to.Port())
}

// appendPseudoHeader has the sum of the pseudo-header of either family (RFC 9293, 3.1).
func (p ipPacket) appendPseudoHeader(b []byte) []byte {
	b = append(append(b, p.from.AsSlice()...), p.to.AsSlice()...)
	return binary.BigEndian.AppendUint16(append(b, 0, p.protocol), uint16(len(p.payload)))
}

// marshal leaves the checksum of IPv4 to the kernel (raw(7)).
func (p ipPacket) marshal() []byte {
	const hops = 64
	var header []byte
	if p.to.Is4() {
		header = binary.BigEndian.AppendUint16([]byte{4<<4 | ipv4HeaderLen/4, 0}, uint16(ipv4HeaderLen+len(p.payload)))
		header = append(header, 0, 0, 0, 0, hops, p.protocol, 0, 0)
	} else {
		header = binary.BigEndian.AppendUint16([]byte{6 << 4, 0, 0, 0}, uint16(len(p.payload)))
		header = append(header, p.protocol, hops)
	}
	return slices.Concat(header, p.from.AsSlice(), p.to.AsSlice(), p.payload)
}

// sumBytes returns the checksum of RFC 1071. The parts together must have an even length.
func sumBytes(parts ...[]byte) uint16 {
	var sum uint32
	for word := range slices.Chunk(slices.Concat(parts...), 2) {
		sum += uint32(binary.BigEndian.Uint16(word))
	}
	for sum > math.MaxUint16 {
		sum = sum>>16 + sum&math.MaxUint16
	}
	return ^uint16(sum)
}
