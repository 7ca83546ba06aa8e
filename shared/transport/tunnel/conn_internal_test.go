package tunnel

import (
	"bytes"
	"encoding/binary"
	"io"
	"net"
	"slices"
	"testing"
	"time"

	"github.com/hashicorp/yamux"
	"github.com/stretchr/testify/require"
	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/clock/clocktest"
)

// recorder keeps each write.
type recorder struct {
	net.Conn
	writes [][]byte
}

func (r *recorder) Write(p []byte) (int, error) {
	r.writes = append(r.writes, slices.Clone(p))
	return len(p), nil
}

func TestEachFrameLeavesInOneWrite(t *testing.T) {
	t.Parallel()
	frame := func(kind byte, length int, body []byte) []byte {
		return append(binary.BigEndian.AppendUint32([]byte{0, kind, 0, 0, 0, 0, 0, 1}, uint32(length)), body...)
	}
	const windowUpdate = 1 // its length is no number of bytes that follow
	likeAHeader := frame(typeData, 99, nil)
	want := [][]byte{frame(typeData, 3, []byte("abc")), frame(windowUpdate, 4096, nil), frame(typeData, 0, nil), frame(typeData, headerSize, likeAHeader)}
	all := bytes.Join(want, nil)
	for size := 1; size <= len(all); size++ {
		r := &recorder{}
		c := newFramedConn(r, clock.System())
		for part := range slices.Chunk(all, size) {
			n, err := c.Write(part)
			require.NoError(t, err)
			require.Equal(t, len(part), n)
		}
		require.Equal(t, want, r.writes, "in writes of %d bytes", size)
	}
}

func TestOnlyASilentPeerIsProbed(t *testing.T) {
	t.Parallel()
	ours, theirs := net.Pipe()
	manual, opts := clocktest.New(time.Unix(0, 0)), Options{KeepAlive: 5 * time.Second, WriteTimeout: time.Hour, Logger: zap.NewNop()}
	conn := newFramedConn(ours, manual)
	session, err := yamux.Client(conn, newYamuxConfig(opts))
	require.NoError(t, err)
	tun := &Tunnel{session: session}
	defer tun.Close()

	manual.Advance(4 * time.Second)
	require.Equal(t, time.Second, tun.pingIfSilent(conn, opts), "a probe would block: the peer does not read")

	manual.Advance(time.Second)
	go func() { // the peer answers one probe
		ping := make([]byte, headerSize)
		io.ReadFull(theirs, ping)
		ping[3] = 2 // the flag ACK
		theirs.Write(ping)
	}()
	require.Equal(t, 5*time.Second, tun.pingIfSilent(conn, opts))
	require.Zero(t, conn.timeSinceLastRead(), "the answer was read")

	require.NoError(t, tun.Close())
	require.Zero(t, tun.pingIfSilent(conn, opts), "the probes end with the tunnel")
}
