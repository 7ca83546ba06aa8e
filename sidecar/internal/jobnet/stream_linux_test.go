package jobnet_test

import (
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
	require.NoError(t, ends[0].Send(jobnet.RunMessage{Flush: true}))
	for range 2 {
		socket, err := jobnet.NewTCPSocket(netip.IPv4Unspecified())
		require.NoError(t, err)
		require.NoError(t, ends[0].SendSocket(socket))
	}
	for _, isFlush := range []bool{true, false, false} {
		var message jobnet.RunMessage
		socket, err := ends[1].ReceiveWithSocket(&message)
		require.NoError(t, err)
		require.Equal(t, isFlush, message.Flush)
		require.Equal(t, isFlush, socket == nil)
		socket.Close()
	}
}
