//go:build linux

package delivery

import (
	"crypto/rand"
	"io"
	"net"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/clock/clocktest"
)

// listen uses a unix socket, because what is written to that is in the queue of its peer at once.
func listen(t *testing.T) *net.UnixListener {
	t.Helper()
	l, err := net.ListenUnix("unix", &net.UnixAddr{Name: "@" + rand.Text()})
	require.NoError(t, err)
	t.Cleanup(func() { l.Close() })
	return l
}

func dial(t *testing.T, l net.Listener) *net.UnixConn {
	t.Helper()
	c, err := net.Dial("unix", l.Addr().String())
	require.NoError(t, err)
	t.Cleanup(func() { c.Close() })
	return c.(*net.UnixConn)
}

func connect(t *testing.T, l *net.UnixListener) (client, server *net.UnixConn) {
	t.Helper()
	client = dial(t, l)
	server, err := l.AcceptUnix()
	require.NoError(t, err)
	t.Cleanup(func() { server.Close() })
	return client, server
}

// path leads from a job through a Meter to a provider.
type path struct {
	*Meter
	clock                     *clocktest.Manual
	job, toProvider, provider *net.UnixConn
}

func newPath(t *testing.T) *path {
	t.Helper()
	l := listen(t)
	p := &path{clock: clocktest.New(time.Unix(0, 0))}
	p.clock.Advance(time.Hour)
	job, fromJob := connect(t, l)
	p.job = job
	p.toProvider, p.provider = connect(t, l)
	p.Meter = NewMeter(p.clock, Sender{Reader: fromJob, Socket: fromJob, CountQueued: func() (int64, bool) { return 0, true }, OnData: func() {}})
	p.SetReceiver(p.toProvider)
	return p
}

func (p *path) send(t *testing.T, text string) {
	t.Helper()
	_, err := io.WriteString(p.job, text)
	require.NoError(t, err)
}

func (p *path) isDelivered() bool {
	progress := p.Measure()
	return progress.Delivered >= progress.Sent
}

// forwardInBackground returns a channel that is closed at the end of the stream.
func (p *path) forwardInBackground() <-chan struct{} {
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		_, _ = io.Copy(p.toProvider, p.Meter) // the test reads the other end
	}()
	return ended
}

func TestMeter_CountsWhatWaitsInEachQueue(t *testing.T) {
	t.Parallel()
	p := newPath(t)
	require.True(t, p.isDelivered())
	p.send(t, "reboot")
	require.False(t, p.isDelivered(), "in the receive queue")

	text := make([]byte, 100)
	n, err := p.Read(text)
	require.NoError(t, err)
	require.False(t, p.isDelivered(), "in memory")

	_, err = p.toProvider.Write(text[:n])
	require.NoError(t, err)
	p.job.Close()
	<-p.forwardInBackground()
	require.False(t, p.isDelivered(), "in the send queue")
	require.True(t, p.HasBacklog())

	_, err = io.ReadFull(p.provider, text[:n])
	require.NoError(t, err)
	require.True(t, p.isDelivered())
	p.NoteCut()
	require.False(t, p.HasDropped())
}

func TestMeter_CountsACutOnlyWhileTheReceiverReads(t *testing.T) {
	t.Parallel()
	for name, hasProviderClosed := range map[string]bool{"open": false, "closed": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			p := newPath(t)
			p.send(t, "reboot")
			if hasProviderClosed {
				p.provider.Close()
			}
			p.NoteCut()
			require.Equal(t, !hasProviderClosed, p.HasDropped())
			require.Equal(t, hasProviderClosed, p.isDelivered())
		})
	}
}

func TestMeter_EndsOnlyAnIdleStream(t *testing.T) {
	t.Parallel()
	p := newPath(t)
	p.send(t, "reboot")
	require.False(t, p.EndIfIdle(), "it has unread data")

	ended := p.forwardInBackground()
	_, err := io.ReadFull(p.provider, make([]byte, len("reboot")))
	require.NoError(t, err)
	require.False(t, p.EndIfIdle(), "its sender has not paused")

	p.clock.Advance(IdleTime)
	require.Eventually(t, p.EndIfIdle, time.Minute, time.Millisecond)
	<-ended
}

func TestListener_CountsAConnectionUntilItIsHandedOver(t *testing.T) {
	t.Parallel()
	l := NewListener(listen(t))
	require.Zero(t, l.Measure())
	dial(t, l)
	require.Equal(t, PendingIf(true), l.Measure(), "in the queue")

	c, err := l.Accept()
	require.NoError(t, err)
	defer c.Close()
	require.Equal(t, PendingIf(true), l.Measure(), "its server has not tracked it")

	l.EndHandOver()
	require.Zero(t, l.Measure())
}
