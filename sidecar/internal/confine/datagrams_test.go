//go:build linux

package confine

import (
	"net/netip"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/clock"
)

func TestDatagramQueue_JoinsTheDatagramsOfAFlowOnlyInABacklog(t *testing.T) {
	for count, wantBatches := range map[int]int{maxInOrder: maxInOrder, 2 * maxInOrder: 2} {
		q := &datagramQueue{network: &Network{cfg: Config{Clock: clock.System()}}}
		want := map[flow][][]byte{}
		for i := range count {
			d := datagram{from: netip.AddrPortFrom(netip.IPv6Loopback(), uint16(i%2)), payload: []byte{byte(i / 2)}}
			want[d.flow] = append(want[d.flow], d.payload)
			q.add(d)
		}
		got := map[flow][][]byte{}
		for batch := range wantBatches {
			require.EqualValues(t, batch, q.Measure().Delivered)
			first, payloads := q.peekBatch()
			got[first.flow] = append(got[first.flow], payloads...)
			q.remove(len(payloads))
		}
		require.Equal(t, want, got)
		require.EqualValues(t, count, q.Measure().Delivered)
		require.Zero(t, q.bytes)
	}
}
