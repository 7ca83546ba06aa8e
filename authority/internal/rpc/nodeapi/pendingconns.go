package nodeapi

import (
	"encoding/binary"
	"net"
	"slices"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/forgeyard/concurrency/shared/clock"
)

// Bounds of connections that have not sent their first message. They cost little, and take no place
// from sidecars, which send it at once and whole.
const (
	maxSilent  = 1024
	maxSilence = 5 * time.Second
)

// silent are the connections that have not sent their first message yet, oldest first. When there
// are too many, the oldest is closed.
type silent struct {
	mu     sync.Mutex
	conns  []net.Conn
	closed bool
}

// speaks waits for the first message of a connection, and reports whether it came. It does not take
// the message.
func (s *silent) speaks(c net.Conn) bool {
	if !s.add(c) {
		return false
	}
	defer s.remove(c)
	socket, ok := c.(syscall.Conn)
	if !ok {
		return true
	}
	raw, err := socket.SyscallConn()
	if err != nil {
		return false
	}
	_ = c.SetReadDeadline(clock.System().Now().Add(maxSilence)) // a closed connection needs none
	came := false
	err = raw.Read(func(fd uintptr) (done bool) {
		came, done = greeted(int(fd))
		return done
	})
	_ = c.SetReadDeadline(time.Time{}) // as above
	if err != nil {
		// If this machine stood still, the message may be there all the same.
		_ = raw.Control(func(fd uintptr) { came, _ = greeted(int(fd)) }) // a closed connection has none
	}
	return came
}

// recordHeader is the length of the header of a TLS record: type, version, length.
const recordHeader = 5

// greeted reports whether the first TLS record has arrived whole, and whether there is nothing more
// to wait for. What is no handshake counts as whole, because the TLS server refuses it at once.
func greeted(fd int) (came, done bool) {
	header := make([]byte, recordHeader)
	switch n, _, err := unix.Recvfrom(fd, header, unix.MSG_PEEK); {
	case err == unix.EAGAIN || err == unix.EINTR:
		return false, false
	case err != nil || n == 0:
		return false, true
	case n < recordHeader:
		return false, false
	case header[0] != 22: // handshake
		return true, true
	}
	record := make([]byte, recordHeader+int(binary.BigEndian.Uint16(header[3:])))
	n, _, err := unix.Recvfrom(fd, record, unix.MSG_PEEK)
	came = err == nil && n == len(record)
	return came, came || err != nil
}

func (s *silent) add(c net.Conn) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return false
	}
	if s.conns = append(s.conns, c); len(s.conns) > maxSilent {
		s.conns[0].Close()
		s.conns = slices.Delete(s.conns, 0, 1)
	}
	return true
}

func (s *silent) remove(c net.Conn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if i := slices.Index(s.conns, c); i >= 0 {
		s.conns = slices.Delete(s.conns, i, i+1)
	}
}

// close ends all of them, and those that come later.
func (s *silent) close() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.closed = true
	for _, c := range s.conns {
		c.Close()
	}
}
