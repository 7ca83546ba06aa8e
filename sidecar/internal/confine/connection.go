//go:build linux

package confine

import (
	"errors"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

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

	steps atomic.Int64           // odd while what came from this socket waits for the other one: in a dial or a write
	other atomic.Pointer[socket] // to which its data goes; nil before the dial has ended
}

// newSocket makes every close a reset, also that of the kernel when this process is killed.
func newSocket(c *net.TCPConn) *socket {
	_ = c.SetLinger(0) // a connection that is broken already fails in its first read
	return &socket{TCPConn: c}
}

func (s *socket) read(b []byte) (int, error) {
	n, err := s.Read(b)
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

// passTo writes what was read from s.
func (s *socket) passTo(to *socket, b []byte) error {
	s.steps.Add(1)
	defer s.steps.Add(1)
	return to.write(b)
}

// isIdleSince reports whether nothing has come from s since it had these steps, and nothing waits.
func (s *socket) isIdleSince(steps int64) bool {
	waiting := s.countQueued(unix.SIOCINQ)
	if other := s.other.Load(); other != nil {
		waiting += other.countQueued(unix.SIOCOUTQ)
	}
	return waiting == 0 && steps%2 == 0 && s.steps.Load() == steps
}

// countQueued returns the bytes in the receive or send queue. A closed socket has none.
func (s *socket) countQueued(queue uint) (bytes int) {
	_ = jobnet.WithFD(s, func(fd int) (err error) {
		bytes, err = unix.IoctlGetInt(fd, queue)
		return err
	})
	return bytes
}

// relayConnection copies both directions until they have ended, and closes both sockets.
func relayConnection(job, sidecar *socket) {
	defer job.Close()
	defer sidecar.Close()
	job.other.Store(sidecar)
	responded := make(chan bool)
	go func() { responded <- copyDirection(job, sidecar) }()
	if clean := copyDirection(sidecar, job); <-responded && clean {
		_, _ = job.SetLinger(-1), sidecar.SetLinger(-1) // the kernel delivers the rest
	}
}

// copyDirection reports whether its direction has ended cleanly.
func copyDirection(to, from *socket) bool {
	buffer := make([]byte, 32<<10)
	for {
		n, err := from.read(buffer)
		switch {
		case errors.Is(err, io.EOF):
			_ = to.CloseWrite() // if it is broken, the other direction notices
			return true
		case err != nil:
			to.Close()
			from.Close()
			return false
		case from.passTo(to, buffer[:n]) != nil:
			// The other direction still passes on the response that came before the failure. It must not
			// wait for a reader that is blocked in a write.
			_ = from.SetWriteDeadline(longAgo())
			return false
		}
	}
}
