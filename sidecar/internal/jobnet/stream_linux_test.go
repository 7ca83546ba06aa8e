package jobnet_test

import (
	"bytes"
	"encoding/json"
	"io"
	"net"
	"net/netip"
	"os"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/forgeyard/concurrency/sidecar/internal/jobnet"
)

func newStreamPair(t *testing.T) (ends [2]*jobnet.Stream) {
	fds, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	require.NoError(t, err)
	for i, fd := range fds {
		c, err := jobnet.ToConn[*net.UnixConn](os.NewFile(uintptr(fd), "stream"))
		require.NoError(t, err)
		t.Cleanup(func() { c.Close() })
		ends[i] = &jobnet.Stream{UnixConn: c}
	}
	return ends
}

func TestStream_GivesEachSocketToItsOwnMessage(t *testing.T) {
	t.Parallel()
	ends := newStreamPair(t)
	require.NoError(t, ends[0].SendFlush())
	for range 2 {
		socket, err := jobnet.NewTCPSocket(netip.IPv4Unspecified())
		require.NoError(t, err)
		require.NoError(t, ends[0].SendSocket(socket))
	}
	for _, isFlush := range []bool{true, false, false} {
		message, err := ends[1].ReceiveRunMessage()
		require.NoError(t, err)
		require.Equal(t, isFlush, message.Flush != nil)
		if !isFlush {
			require.NoError(t, message.Socket.File.Close())
		}
	}
}

func TestStream_EndsInOrderWhenThePeerLeavesAMessageUnread(t *testing.T) {
	t.Parallel()
	ends := newStreamPair(t)
	require.NoError(t, ends[0].SendFlush())
	require.NoError(t, ends[1].Send("last"))
	require.NoError(t, ends[1].Close())

	var message string
	require.NoError(t, ends[0].Receive(&message))
	require.Equal(t, "last", message)
	require.Equal(t, io.EOF, ends[0].Receive(&message))
}

// FuzzStream sends bytes, of which one carries a descriptor. Each complete line must arrive as it would alone, also
// after a malformed one, and only the line of that byte may get the descriptor.
func FuzzStream(f *testing.F) {
	f.Add([]byte("{\"flush\":true}\n{}\n{"), uint16(15))
	f.Add([]byte("no JSON\n\n{}\n"), uint16(8))
	f.Add([]byte("{}\n{}\n"), uint16(2))
	f.Add(bytes.Repeat([]byte("{}\n"), 1000), uint16(1024))
	f.Fuzz(func(t *testing.T, data []byte, position uint16) {
		const maxBytes = 16 << 10 // the socket takes that much without a reader
		if len(data) == 0 || len(data) > maxBytes {
			t.Skip()
		}
		carrier := int(position) % len(data)
		ends := newStreamPair(t)
		sendWithDescriptor(t, ends[0], data, carrier)

		lines := bytes.Split(data, []byte("\n"))
		carryingLine := bytes.Count(data[:carrier], []byte("\n"))
		for i, line := range lines[:len(lines)-1] {
			var want, got struct{ Flush bool }
			wantErr := json.Unmarshal(line, &want)
			socket, err := ends[1].ReceiveWithSocket(&got)
			socket.Close()
			require.Equal(t, wantErr, err)
			require.Equal(t, want, got)
			require.Equal(t, i == carryingLine && err == nil, socket != nil, "line %d", i)
		}
		require.Equal(t, io.EOF, ends[1].Receive(new(any)))
	})
}

// sendWithDescriptor passes a descriptor with one byte of data, and then ends the stream.
func sendWithDescriptor(t *testing.T, s *jobnet.Stream, data []byte, carrier int) {
	passed, err := os.Open(os.DevNull)
	require.NoError(t, err)
	defer passed.Close()
	_, err = s.Write(data[:carrier])
	require.NoError(t, err)
	_, _, err = s.WriteMsgUnix(data[carrier:carrier+1], unix.UnixRights(int(passed.Fd())), nil)
	require.NoError(t, err)
	_, err = s.Write(data[carrier+1:])
	require.NoError(t, err)
	require.NoError(t, s.CloseWrite())
}
