package egress_test

import (
	"io"
	"net"
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/shared/boottime"
	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/sidecar/internal/egress"
	"github.com/forgeyard/concurrency/sidecar/internal/process/watchdog"
	"github.com/forgeyard/concurrency/sidecar/node"
)

func TestKeepsResponse_OnlyWhenTheProviderHasAcknowledgedTheRequest(t *testing.T) {
	t.Parallel()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer l.Close()
	conn, err := net.DialTCP("tcp", nil, l.Addr().(*net.TCPAddr))
	require.NoError(t, err)
	defer conn.Close()
	provider, err := l.Accept()
	require.NoError(t, err)
	defer provider.Close()

	g, key := hold(t)
	term := g.Term(key)
	term.GraceUntil, term.OnUncleanEnd = term.Deadline.Add(time.Hour), lease.ReconcileAfter
	g.Publish(node.Entry{Term: term})
	permit := admit(t, g, key)
	guarded := egress.DeadlineGuard{Gate: g, Clock: clock.System()}.Guard(t.Context(), permit, func() {})
	defer guarded.Release()
	keepsResponse := func() bool { return guarded.MayOutlast(permit.Leases()[0]) }
	require.True(t, keepsResponse(), "nothing was sent")
	guarded.BeginWrite(conn)
	require.False(t, keepsResponse(), "a write has passed its check")

	require.NoError(t, provider.(*net.TCPConn).SetReadBuffer(64<<10))
	var written int64
	for more := make([]byte, 32<<20); written < 1<<20; {
		require.NoError(t, conn.SetWriteDeadline(time.Now().Add(100*time.Millisecond)))
		n, err := conn.Write(more)
		require.ErrorIs(t, err, os.ErrDeadlineExceeded, "the provider does not read")
		written += int64(n)
	}
	guarded.EndWrite()
	require.False(t, keepsResponse(), "the kernel still has a part of the request")

	_, err = io.CopyN(io.Discard, provider, written)
	require.NoError(t, err)
	require.Eventually(t, keepsResponse, time.Minute, 10*time.Millisecond)
}

func TestHeldConnection_ArmsTheKillTimerForTheGraceOnlyUnderClean(t *testing.T) {
	t.Parallel()
	for _, policy := range []lease.OnUncleanEnd{lease.CleanAfter, lease.ReconcileAfter} {
		t.Run(string(policy), func(t *testing.T) {
			timer, err := watchdog.New(watchdog.Config{Clock: clock.System(), Log: zap.NewNop(), Grace: time.Hour})
			require.NoError(t, err)
			g, key := hold(t)
			term := g.Term(key)
			term.GraceUntil = term.Deadline.Add(time.Hour)
			term.OnUncleanEnd = policy
			g.Publish(node.Entry{Term: term})
			permit := admit(t, g, key)
			guarded := egress.DeadlineGuard{Gate: g, Clock: clock.System(), Watchdog: timer}.Guard(t.Context(), permit, func() {})
			guarded.MarkSent()
			require.Equal(t, term.Deadline, timer.FirstDeadline())

			var whileSilent boottime.Instant
			if policy == lease.CleanAfter {
				whileSilent = term.GraceUntil
			}
			require.True(t, guarded.MayOutlast(permit.Leases()[0]))
			require.Equal(t, whileSilent, timer.FirstDeadline())

			guarded.MarkSent()
			require.Equal(t, term.Deadline, timer.FirstDeadline(), "the next write")
			idle, err := net.ListenUDP("udp", &net.UDPAddr{IP: net.IPv4(127, 0, 0, 1)})
			require.NoError(t, err)
			defer idle.Close()
			guarded.UnwatchWhenAcked(idle)
			require.Equal(t, whileSilent, timer.FirstDeadline(), "an acknowledged request")
			guarded.Release()
			require.Zero(t, timer.FirstDeadline())
		})
	}
}
