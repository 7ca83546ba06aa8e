//go:build linux

package confine

import (
	"encoding/binary"
	"net/netip"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"
)

func listFlows() []flow {
	return []flow{
		{from: netip.MustParseAddrPort("192.0.2.1:40000"), to: netip.MustParseAddrPort("192.0.2.10:443")},
		{from: netip.MustParseAddrPort("[2001:db8::1]:40000"), to: netip.MustParseAddrPort("[2001:db8::10]:443")},
	}
}

func buildSegment(f flow, flags byte, sequence, acknowledged uint32) []byte {
	segment := binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint32(appendPorts(nil, f), sequence), acknowledged)
	segment = append(segment, tcpHeaderLen/4<<4, flags, 0, 0, 0, 0, 0, 0)
	return ipPacket{from: f.from.Addr(), to: f.to.Addr(), protocol: unix.IPPROTO_TCP, payload: segment}.marshal()
}

func buildPing(f flow) []byte {
	p := ipPacket{from: f.from.Addr(), to: f.to.Addr(), protocol: unix.IPPROTO_ICMP, payload: make([]byte, icmpHeaderLen)}
	p.payload[0] = icmpEchoRequest
	if p.to.Is6() {
		p.protocol, p.payload[0] = unix.IPPROTO_ICMPV6, icmpv6EchoRequest
	}
	return p.marshal()
}

func TestParseEvent(t *testing.T) {
	t.Parallel()
	for _, f := range listFlows() {
		require.Equal(t, event{kind: synSent, flow: f, sequence: 7}, parseEvent(buildSegment(f, tcpSYN, 7, 0)))
		require.Equal(t, event{kind: portClosed, flow: f, sequence: 7}, parseEvent(buildSegment(f.reverse(), tcpRST|tcpACK, 0, 8)))
		require.Equal(t, pingSent, parseEvent(buildPing(f)).kind)
		require.Zero(t, parseEvent(buildSegment(f, tcpSYN|tcpACK, 7, 1)))
		require.Zero(t, parseEvent(buildReset(f, 7)), "the run's own refusal begins no attempt")
		require.Equal(t, event{kind: datagramRefused, flow: f, payload: []byte{}}, parseEvent(buildUnreachable(f, unix.IPPROTO_UDP, udpHeaderLen<<16, portUnreachable())))
		require.Zero(t, parseEvent(buildUnreachable(f, unix.IPPROTO_UDP, 0, portUnreachable())), "and its own error is no blocked packet")
	}
}

func TestBuiltPackets_HaveValidChecksums(t *testing.T) {
	t.Parallel()
	for _, f := range listFlows() {
		for _, packet := range [][]byte{buildReset(f, 7), buildUnreachable(f, unix.IPPROTO_TCP, 7, hostUnreachable())} {
			p := parseIP(packet)
			require.Equal(t, f.from.Addr(), p.to)
			if p.protocol == unix.IPPROTO_ICMP {
				require.Zero(t, sumBytes(p.payload))
			} else {
				require.Zero(t, sumBytes(p.appendPseudoHeader(nil), p.payload))
			}
		}
	}
	require.EqualValues(t, ^uint16(0xddf2), sumBytes([]byte{0, 1, 0xf2, 3, 0xf4, 0xf5, 0xf6, 0xf7}), "RFC 1071, section 3")
}

func TestFilters_DropOnlyWhatTheRunAnswers(t *testing.T) {
	t.Parallel()
	drops := func(program []bpf.Instruction, packet []byte) bool {
		vm, err := bpf.NewVM(program)
		require.NoError(t, err)
		verdict, err := vm.Run(append(make([]byte, ethernetHeaderLen), packet...))
		require.NoError(t, err)
		return uint32(verdict) == dropPacket
	}
	for _, f := range listFlows() {
		for name, c := range map[string]struct {
			packet                []byte
			inGateway, onLoopback bool
		}{
			"SYN":                   {packet: buildSegment(f, tcpSYN, 7, 0), inGateway: true},
			"SYN with ECN":          {packet: buildSegment(f, tcpSYN|0xc0, 7, 0), inGateway: true},
			"ping":                  {packet: buildPing(f), inGateway: true},
			"reset of closed port":  {packet: buildSegment(f, tcpRST|tcpACK, 0, 8), onLoopback: true},
			"SYN-ACK":               {packet: buildSegment(f, tcpSYN|tcpACK, 7, 1)},
			"data":                  {packet: buildSegment(f, tcpACK, 0, 1)},
			"reset of a connection": {packet: buildSegment(f, tcpRST|tcpACK, 7, 1)},
			"refusal of the run":    {packet: buildReset(f, 7)},
		} {
			require.Equal(t, c.inGateway, drops(gatewayFilter(), c.packet), "%s to %s, in the gateway", name, f.to)
			require.Equal(t, c.onLoopback, drops(loopbackFilter(), c.packet), "%s to %s, on loopback", name, f.to)
		}
	}
}

func FuzzParseEvent(f *testing.F) {
	for _, flow := range listFlows() {
		f.Add(buildSegment(flow, tcpSYN, 7, 0))
		f.Add(buildPing(flow))
		f.Add(buildUnreachable(flow, unix.IPPROTO_UDP, udpHeaderLen<<16, portUnreachable()))
	}
	f.Fuzz(func(t *testing.T, packet []byte) {
		if e := parseEvent(packet); e.kind != otherEvent {
			require.True(t, e.to.IsValid())
			refusal := parseIP(buildReset(e.flow, e.sequence))
			require.Equal(t, e.reverse(), refusal.flow())
		}
	})
}
