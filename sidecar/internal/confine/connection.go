//go:build linux

package confine

import (
	"context"
	"io"
	"net"
	"net/netip"
	"sync/atomic"
	"time"

	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/sidecar/internal/delivery"
	"github.com/forgeyard/concurrency/sidecar/internal/jobnet"
	"github.com/forgeyard/concurrency/sidecar/internal/socketcopy"
)

// longAgo is a deadline that has passed.
func longAgo() time.Time { return time.Unix(1, 0) }

// newSocket makes every close a reset, also that of the kernel when this process is killed.
func newSocket(c *net.TCPConn) *socket {
	_ = c.SetLinger(0) // a connection that is broken already fails in its first read
	return &socket{End: socketcopy.NewEnd(c, 0), tcp: c}
}

// socket is one end of a relayed connection.
type socket struct {
	*socketcopy.End
	tcp *net.TCPConn
}

// allowCleanClose lets the kernel deliver the rest after the close.
func (s *socket) allowCleanClose() { _ = s.tcp.SetLinger(-1) } // it may be closed

func (s *socket) countUnreadByOtherEnd() int64 {
	other, hasOther := s.RemoteAddr().(*net.TCPAddr)
	own, hasOwn := s.LocalAddr().(*net.TCPAddr)
	if !hasOther || !hasOwn {
		return 0
	}
	return jobnet.CountReceiveQueue(other, own)
}

// relayed is a connection of the job to an address of the sidecar. As a delivery.Source, it counts a byte as
// delivered when the sidecar's kernel has it.
type relayed struct {
	job   *socket
	to    netip.AddrPort
	meter *delivery.Meter

	peer     atomic.Pointer[socket] // nil until the copy begins
	hasEnded atomic.Bool
}

func newRelayed(c clock.Clock, job *socket, to netip.AddrPort) *relayed {
	inOtherNamespace := func() (int64, bool) { return 0, false }
	sender := delivery.Sender{Reader: job, Socket: job, CountQueued: inOtherNamespace, OnData: func() {}}
	return &relayed{job: job, to: to, meter: delivery.NewMeter(c, sender)}
}

// Measure implements delivery.Source.
func (c *relayed) Measure() delivery.Progress {
	if c.hasEnded.Load() {
		return delivery.Progress{}
	}
	peer := c.peer.Load()
	if peer == nil {
		return delivery.PendingIf(true)
	}
	isEndWaiting := delivery.HasPeerClosed(c.job) && !peer.IsWriteOver()
	p := c.meter.Measure()
	if p.Delivered < p.Sent { // the window of a slow sidecar opens only in large steps, so count what it has read
		p.Taken -= peer.countUnreadByOtherEnd()
	}
	if isEndWaiting { // the sidecar judges a connection that is open at the release differently
		p.Sent++
	}
	return p
}

// copyBothWays returns when both directions have ended, and closes both sockets.
func (c *relayed) copyBothWays(ctx context.Context, clk clock.Clock, peer *socket) {
	defer c.job.Close()
	defer peer.Close()
	c.meter.SetReceiver(peer)
	c.peer.Store(peer)
	metered := struct {
		io.Reader
		io.Writer
	}{c.meter, c.job}
	if socketcopy.Copy(ctx, clk, c.job.End, peer.End, metered) {
		c.job.allowCleanClose()
		peer.allowCleanClose()
	}
}
