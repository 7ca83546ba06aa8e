//go:build linux

package confine

import (
	"net"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/forgeyard/concurrency/sidecar/internal/jobnet"
)

func TestIsIdleSince_NotWhileTheSidecarLacksData(t *testing.T) {
	t.Parallel()
	l, err := net.Listen("tcp", "127.0.0.1:0") // it accepts and reads nothing
	require.NoError(t, err)
	defer l.Close()
	dial := func() *socket {
		c, err := net.Dial("tcp", l.Addr().String())
		require.NoError(t, err)
		t.Cleanup(func() { c.Close() })
		return newSocket(c.(*net.TCPConn))
	}
	job, sidecar := dial(), dial()
	job.other.Store(sidecar)
	require.True(t, job.isIdleSince(0))

	fill := func(fd int) (err error) {
		for err == nil {
			_, err = unix.Write(fd, make([]byte, 64<<10))
		}
		return err
	}
	require.ErrorIs(t, jobnet.WithFD(sidecar, fill), unix.EAGAIN)
	require.False(t, job.isIdleSince(0))
}
