package rpc_test

import (
	"errors"
	"io"
	"net"
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// TestFC41_SilentConnectionsKeepNoSidecarOut: a scanner, or a broken balancer, opens more than there
// are places.
func TestFC41_SilentConnectionsKeepNoSidecarOut(t *testing.T) {
	t.Parallel()
	b := setup(t)
	var first net.Conn
	for range 1100 {
		c, err := net.Dial("tcp", b.nodes)
		require.NoError(t, err)
		t.Cleanup(func() { c.Close() })
		if first == nil {
			first = c
		}
	}
	b.join("node-a", "acme")
	require.NoError(t, first.SetReadDeadline(time.Now().Add(20*time.Second)))
	_, err := first.Read(make([]byte, 1))
	require.ErrorIs(t, err, io.EOF, "the oldest gives way")
}

// TestFC41_HandshakesThatStopInTheirFirstMessageKeepNoSidecarOut: each connection sends a part of a
// TLS record, and then nothing.
func TestFC41_HandshakesThatStopInTheirFirstMessageKeepNoSidecarOut(t *testing.T) {
	t.Parallel()
	b := setup(t)
	parts := []string{"\x16", "G", "\x16\x03\x01\x01\x00", "\x16\x03\x01\x01\x00\x01"}
	for i := range 600 {
		c, err := net.Dial("tcp", b.nodes)
		require.NoError(t, err)
		t.Cleanup(func() { c.Close() })
		_, err = c.Write([]byte(parts[i%len(parts)]))
		require.NoError(t, err)
	}
	b.join("node-a", "acme")
}

// FC-41: connections that do not get on with their handshake take a bounded
// number of places; whoever comes then is sent away at once instead of being
// kept until it gives up, and is served when a place is free again.
func TestFC41_ConnectionsBeyondTheHandshakesUnderWayAreSentAwayAtOnce(t *testing.T) {
	t.Parallel()
	b := setup(t)
	for _, c := range b.fillHandshakeSlots("127.0.0.1") {
		c.Close()
	}
	require.Eventually(t, func() bool { return !b.isConnectionShed("127.0.0.1") }, time.Minute, 10*time.Millisecond)
	b.join("node-a", "acme")
}

// TestFC41_OneAddressCannotTakeAllHandshakes: each connection of another machine sends a whole
// first message, and then nothing.
func TestFC41_OneAddressCannotTakeAllHandshakes(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.fillHandshakeSlots("127.0.0.2")
	for _, node := range []string{"node-a", "node-b"} {
		b.join(node, "acme")
	}
}

// stallHandshake begins a handshake from an address of this machine, and does not go on with it.
func (b *bench) stallHandshake(from string) net.Conn {
	b.t.Helper()
	d := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(from)}}
	c, err := d.Dial("tcp", b.nodes)
	require.NoError(b.t, err)
	b.t.Cleanup(func() { c.Close() })
	_, err = c.Write([]byte("\x16\x03\x01\x00\x04\x01\x00\x01\x00")) // a whole record with a part of a message
	require.NoError(b.t, err)
	return c
}

// isConnectionShed reports whether the server closes one more connection instead of waiting for its
// handshake.
func (b *bench) isConnectionShed(from string) bool {
	b.t.Helper()
	c := b.stallHandshake(from)
	defer c.Close()
	require.NoError(b.t, c.SetReadDeadline(time.Now().Add(time.Second)))
	_, err := c.Read(make([]byte, 1))
	require.Error(b.t, err)
	return !errors.Is(err, os.ErrDeadlineExceeded)
}

// fillHandshakeSlots takes all slots.
func (b *bench) fillHandshakeSlots(from string) []net.Conn {
	b.t.Helper()
	var stuck []net.Conn
	for range 256 {
		stuck = append(stuck, b.stallHandshake(from))
	}
	// A probe may be there before the last of the stuck ones has its place.
	require.Eventually(b.t, func() bool { return b.isConnectionShed(from) }, 30*time.Second, time.Millisecond, "kept until its handshake is given up, after a minute")
	return stuck
}
