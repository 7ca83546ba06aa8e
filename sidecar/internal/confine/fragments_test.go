//go:build linux

package confine

import (
	"encoding/binary"
	"net/netip"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"
)

func TestJoin_DropsAPacketThatLacksAFragment(t *testing.T) {
	t.Parallel()
	address := netip.MustParseAddr("192.0.2.1")
	newFragment := func(id, offset uint16, hasMore bool, text string) []byte {
		packet := ipPacket{from: address, to: address, protocol: unix.IPPROTO_UDP, payload: []byte(text)}.marshal()
		binary.BigEndian.PutUint16(packet[4:], id)
		binary.BigEndian.PutUint16(packet[6:], offset/8)
		if hasMore {
			packet[6] |= 0x20
		}
		return packet
	}
	partial := partialPackets{}

	require.Nil(t, partial.join(newFragment(1, 0, true, "first of")))
	require.Nil(t, partial.join(newFragment(2, 0, true, "other on")))
	require.Nil(t, partial.join(newFragment(2, 16, false, "e")))
	require.Equal(t, "first of all", string(parseIP(partial.join(newFragment(1, 8, false, " all"))).payload))
	require.Empty(t, partial)
}
