package egress_test

import (
	"context"
	"io"
	"net"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/forgeyard/concurrency/shared/testkit/exectest"
	"github.com/forgeyard/concurrency/sidecar/internal/egress"
)

// backoff is how often the kernel has asked in vain whether the peer takes more data.
func backoff(t *testing.T, c *net.TCPConn) uint8 {
	t.Helper()
	raw, err := c.SyscallConn()
	require.NoError(t, err)
	var info *unix.TCPInfo
	ctl := raw.Control(func(fd uintptr) { info, err = unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO) })
	require.NoError(t, ctl)
	require.NoError(t, err)
	return info.Backoff
}

// A provider is busy for longer than a lease lasts, and then takes the upload.
func TestAProviderMayPauseForLongerThanALease(t *testing.T) {
	t.Parallel()
	exectest.SkipIfShort(t)
	small := net.ListenConfig{Control: func(_, _ string, c syscall.RawConn) error {
		return c.Control(func(fd uintptr) { _ = unix.SetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_RCVBUF, 8<<10) })
	}}
	l, err := small.Listen(t.Context(), "tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer l.Close()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	d := net.Dialer{Control: egress.ResetOnClose(100 * time.Millisecond)}
	conn, err := d.DialContext(ctx, "tcp", l.Addr().String())
	require.NoError(t, err)
	defer conn.Close()
	provider, err := l.Accept()
	require.NoError(t, err)
	defer provider.Close()

	const size = 16 << 20
	written := make(chan error, 1)
	go func() {
		_, err := conn.Write(make([]byte, size))
		written <- err
	}()
	tick := time.NewTicker(10 * time.Millisecond)
	defer tick.Stop()
	for backoff(t, conn.(*net.TCPConn)) < 4 { // that takes three seconds
		select {
		case err := <-written:
			require.FailNow(t, "the upload ended while the provider was busy", "%v", err)
		case <-ctx.Done():
			require.FailNow(t, "the kernel does not wait for the provider")
		case <-tick.C:
		}
	}
	_, err = io.CopyN(io.Discard, provider, size)
	require.NoError(t, err)
	require.NoError(t, <-written)
}
