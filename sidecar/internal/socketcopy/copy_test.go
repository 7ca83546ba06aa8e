//go:build linux

package socketcopy_test

import (
	"io"
	"net"
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/sidecar/internal/delivery"
	"github.com/forgeyard/concurrency/sidecar/internal/socketcopy"
)

const patience = time.Minute

// connect returns both sockets of a connection.
func connect(t *testing.T) (peer *net.TCPConn, own *socketcopy.End) {
	var cfg net.ListenConfig
	cfg.SetMultipathTCP(false)
	l, err := cfg.Listen(t.Context(), "tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer l.Close()
	dialed, err := net.Dial("tcp", l.Addr().String())
	require.NoError(t, err)
	require.NoError(t, dialed.SetDeadline(time.Now().Add(patience)))
	accepted, err := l.Accept()
	require.NoError(t, err)
	t.Cleanup(func() {
		dialed.Close()
		accepted.Close()
	})
	return dialed.(*net.TCPConn), socketcopy.NewEnd(accepted.(*net.TCPConn), 0)
}

// startCopy returns the peers of a connection that is copied, and whether that has ended cleanly.
func startCopy(t *testing.T) (client, server *net.TCPConn, isClean <-chan bool) {
	client, job := connect(t)
	server, peer := connect(t)
	ended := make(chan bool, 1)
	go func() { ended <- socketcopy.Copy(t.Context(), clock.System(), job, peer, job) }()
	return client, server, ended
}

func reset(c *net.TCPConn) {
	_ = c.SetLinger(0) // it is open
	c.Close()
}

func write(t *testing.T, c *net.TCPConn, text string) {
	_, err := io.WriteString(c, text)
	require.NoError(t, err)
}

// fillBuffers writes until the copy reads no more.
func fillBuffers(t *testing.T, c *net.TCPConn) {
	for stalls := 0; stalls < 2; { // a freeze of the machine can cause one
		require.NoError(t, c.SetWriteDeadline(time.Now().Add(200*time.Millisecond)))
		stalls++
		if n, _ := c.Write(make([]byte, 1<<20)); n > 0 {
			stalls = 0
		}
	}
}

func TestCopy_KeepsTheMarkOfAnUrgentByte(t *testing.T) {
	t.Parallel()
	client, server, isClean := startCopy(t)
	write(t, client, "a")
	_, err := delivery.Ask(client, func(fd int) (bool, error) { return true, unix.Sendto(fd, []byte("!"), unix.MSG_OOB, nil) })
	require.NoError(t, err)
	write(t, client, "b")
	require.NoError(t, client.CloseWrite())
	require.Eventually(t, func() bool { return delivery.HasPeerClosed(server) }, patience, time.Millisecond)

	urgent := make([]byte, 1)
	_, err = delivery.Ask(server, func(fd int) (int, error) {
		n, _, err := unix.Recvfrom(fd, urgent, unix.MSG_OOB)
		return n, err
	})
	require.NoError(t, err)
	require.Equal(t, "!", string(urgent))
	rest, err := io.ReadAll(server)
	require.NoError(t, err)
	require.Equal(t, "ab", string(rest))
	server.Close()
	require.True(t, <-isClean)
}

func TestRead_ReportsAResetThatAWriteHasTaken(t *testing.T) {
	t.Parallel()
	peer, own := connect(t)
	socketcopy.Join(own, own)
	reset(peer)
	var err error
	for err == nil {
		_, err = own.Write([]byte("x"))
	}
	_, err = own.Read(make([]byte, 1))
	require.ErrorIs(t, err, unix.ECONNRESET)
}

func TestCopy_ResetsAfterTheDataOfAPeerThatHasGone(t *testing.T) {
	t.Parallel()
	client, server, isClean := startCopy(t)
	const size = 1 << 20 // more than the server has room for
	write(t, client, string(make([]byte, size)))
	delivery.AwaitAcked(t.Context(), clock.System(), client)
	reset(client)

	n, err := io.Copy(io.Discard, server)
	require.ErrorIs(t, err, unix.ECONNRESET)
	require.EqualValues(t, size, n)
	require.False(t, <-isClean)
}

func TestCopy_ResetsAPeerThatNeverReads(t *testing.T) {
	t.Parallel()
	client, server, _ := startCopy(t)
	fillBuffers(t, server)
	reset(server)
	var err error
	for err == nil {
		_, err = client.Write(make([]byte, 1<<20))
	}
	require.NotErrorIs(t, err, os.ErrDeadlineExceeded)
}
