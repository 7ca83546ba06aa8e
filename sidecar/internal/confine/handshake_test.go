//go:build linux

package confine

import (
	"net/netip"
	"os"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/forgeyard/concurrency/sidecar/internal/confine/control"
	"github.com/forgeyard/concurrency/sidecar/internal/jobnet"
)

// startSocketSource plays a supervisor that can make so many sockets, and no mount.
func startSocketSource(t *testing.T, sockets int) *socketSource {
	supervisor, fd, err := newSetupConn()
	require.NoError(t, err)
	source := &socketSource{}
	require.NoError(t, source.setSupervisor(t.Context(), os.NewFile(uintptr(fd), "supervisor")))
	t.Cleanup(func() { supervisor.Close() })
	go serveSocketRequests(supervisor, sockets)
	return source
}

func serveSocketRequests(run control.Conn, sockets int) {
	for {
		request, _, err := run.Receive()
		switch {
		case err != nil:
			return
		case len(request) > 1:
			run.Send(string(rune(unix.EPERM)), nil)
		case sockets == 0:
			run.Send(string(rune(unix.ENFILE)), nil)
		default:
			sockets--
			socket, _ := jobnet.NewTCPSocket(netip.IPv4Unspecified()) // the source reports the lack
			run.Send("\x00", socket)
			socket.Close()
		}
	}
}

func TestSocketSource_GivesEachSocketOnceAndEachRequestItsResponse(t *testing.T) {
	t.Parallel()
	const count = socketsAtOnce + 3
	source := startSocketSource(t, count)
	for range count {
		socket, err := source.newSocket(unix.AF_INET)
		require.NoError(t, err)
		require.NoError(t, socket.Close())
		require.ErrorIs(t, source.uncoverFile("/dev/ttyS1"), unix.EPERM)
	}
	_, err := source.newSocket(unix.AF_INET)
	require.ErrorIs(t, err, unix.ENFILE)
}

func TestSocketSource_ClosesItsSpareSockets(t *testing.T) {
	t.Parallel()
	source := startSocketSource(t, socketsAtOnce)
	socket, err := source.newSocket(unix.AF_INET)
	require.NoError(t, err)
	defer socket.Close()
	spare := source.spare[unix.AF_INET][0]

	source.close()
	require.ErrorIs(t, spare.Close(), os.ErrClosed)
	_, err = source.newSocket(unix.AF_INET)
	require.ErrorIs(t, err, errSupervisorEnded)
}
