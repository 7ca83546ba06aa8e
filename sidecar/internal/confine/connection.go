//go:build linux

package confine

import (
	"errors"
	"io"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/sidecar/internal/delivery"
	"github.com/forgeyard/concurrency/sidecar/internal/jobnet"
)

// longAgo is a deadline that has passed.
func longAgo() time.Time { return time.Unix(1, 0) }

// socket is one end of a relayed connection. The kernel reports a reset only once: after a write has got
// it, a read returns a clean end. So the socket remembers it.
type socket struct {
	*net.TCPConn

	mu       sync.Mutex // held over each write(2)
	wasReset bool
}

// newSocket makes every close a reset, also that of the kernel when this process is killed.
func newSocket(c *net.TCPConn) *socket {
	_ = c.SetLinger(0) // a connection that is broken already fails in its first read
	return &socket{TCPConn: c}
}

func (s *socket) Read(b []byte) (int, error) {
	n, err := s.TCPConn.Read(b)
	s.mu.Lock()
	defer s.mu.Unlock()
	if err != nil && s.wasReset {
		return n, unix.ECONNRESET
	}
	return n, err
}

// write blocks until the kernel has all of b. After the write deadline it still writes what fits.
func (s *socket) write(b []byte) error {
	send := func(fd int) error {
		s.mu.Lock()
		defer s.mu.Unlock()
		for len(b) > 0 {
			n, err := unix.SendmsgN(fd, b, nil, nil, unix.MSG_NOSIGNAL)
			if err != nil {
				s.wasReset = s.wasReset || errors.Is(err, unix.ECONNRESET)
				return err
			}
			b = b[n:]
		}
		return nil
	}
	raw, err := s.SyscallConn()
	if err != nil {
		return err
	}
	if raw.Write(func(fd uintptr) bool { err = send(int(fd)); return !errors.Is(err, unix.EAGAIN) }) != nil {
		return jobnet.WithFD(s, send)
	}
	return err
}

// relayed is a connection of the job to an address of the sidecar. As a delivery.Source, it counts a byte as
// delivered when the sidecar's kernel has it.
type relayed struct {
	job   *socket
	to    netip.AddrPort
	meter *delivery.Meter

	isDialed      atomic.Bool
	hasSentItsEnd atomic.Bool // the relay passes on no more of the job's half
	hasEnded      atomic.Bool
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
	if !c.isDialed.Load() {
		return delivery.PendingIf(true)
	}
	isEndWaiting := delivery.HasPeerClosed(c.job) && !c.hasSentItsEnd.Load()
	p := c.meter.Measure()
	if isEndWaiting { // the sidecar judges a connection that is open at the release differently
		p.Sent++
	}
	return p
}

// copyBothWays returns when both directions have ended, and closes both sockets.
func (c *relayed) copyBothWays(sidecar *socket) {
	defer c.job.Close()
	defer sidecar.Close()
	c.meter.SetReceiver(sidecar)
	c.isDialed.Store(true)
	responded := make(chan bool)
	go func() { responded <- copyDirection(c.job, sidecar, sidecar) }()
	isClean := copyDirection(sidecar, c.job, c.meter)
	c.hasSentItsEnd.Store(true)
	if <-responded && isClean {
		_ = c.job.SetLinger(-1) // the kernel delivers the rest
		_ = sidecar.SetLinger(-1)
	}
}

// copyDirection reports whether its direction has ended cleanly. source reads from.
func copyDirection(to, from *socket, source io.Reader) bool {
	buffer := make([]byte, 32<<10)
	for {
		n, err := source.Read(buffer)
		switch {
		case errors.Is(err, io.EOF):
			_ = to.CloseWrite() // if it is broken, the other direction notices
			return true
		case err != nil:
			to.Close()
			from.Close()
			return false
		case to.write(buffer[:n]) != nil:
			// The other direction still passes on the response that came before the failure. It must not
			// wait for a reader that is blocked in a write.
			_ = from.SetWriteDeadline(longAgo())
			return false
		}
	}
}
