//go:build linux

package confine

import (
	"encoding/binary"
	"net/netip"

	"golang.org/x/sys/unix"
)

const (
	// maxPartialPackets is far more than a job has threads that send at one moment. A part can be lost.
	maxPartialPackets = 64
	fragmentHeaderLen = 8
)

// fragment is a part of a packet (RFC 791, 3.2; RFC 8200, 4.5).
type fragment struct {
	ipPacket
	id      uint32
	offset  int
	hasMore bool
}

func parseFragment(packet []byte) fragment {
	f := fragment{ipPacket: parseIP(packet)}
	switch {
	case f.to.Is4():
		const moreFlag, offsetBits = 0x2000, 0x1fff
		field := binary.BigEndian.Uint16(packet[6:])
		f.id = uint32(binary.BigEndian.Uint16(packet[4:]))
		f.offset = int(field&offsetBits) * 8
		f.hasMore = field&moreFlag != 0
	case f.protocol == unix.IPPROTO_FRAGMENT && len(f.payload) >= fragmentHeaderLen:
		field := binary.BigEndian.Uint16(f.payload[2:])
		f.id = binary.BigEndian.Uint32(f.payload[4:])
		f.offset = int(field &^ 7)
		f.hasMore = field&1 != 0
		f.protocol = f.payload[0]
		f.payload = f.payload[fragmentHeaderLen:]
	}
	return f
}

// partialPackets has the payloads whose last fragment is still to come. The job's kernel sends them in order.
type partialPackets map[packetID][]byte

type packetID struct {
	from, to netip.Addr
	id       uint32
}

// join returns a whole packet, or nil.
func (partial partialPackets) join(packet []byte) []byte {
	f := parseFragment(packet)
	if f.offset == 0 && !f.hasMore {
		return packet
	}
	id := packetID{f.from, f.to, f.id}
	before := partial[id]
	delete(partial, id)
	if f.offset == 0 {
		before = nil
	}
	if len(before) != f.offset {
		return nil
	}
	f.payload = append(before, f.payload...)
	if !f.hasMore {
		return f.marshal()
	}
	if len(partial) == maxPartialPackets {
		clear(partial)
	}
	partial[id] = f.payload
	return nil
}
