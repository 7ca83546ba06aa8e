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

// Bounds of connections that have not sent their first TLS record. They cost little and take no
// handshake slot from sidecars, which send the whole record at once.
const (
	maxPendingConns    = 1024
	firstRecordTimeout = 5 * time.Second
)

// pendingConns have not sent their first TLS record yet, oldest first. When there are too many, the
// oldest is closed.
type pendingConns struct {
	mu     sync.Mutex
	conns  []net.Conn
	closed bool
}

// awaitFirstRecord reports whether the record arrived in time. It does not consume it.
func (s *pendingConns) awaitFirstRecord(c net.Conn) bool {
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
	_ = c.SetReadDeadline(clock.System().Now().Add(firstRecordTimeout)) // a closed connection needs none
	arrived := false
	err = raw.Read(func(fd uintptr) (done bool) {
		arrived, done = peekFirstRecord(int(fd))
		return done
	})
	_ = c.SetReadDeadline(time.Time{}) // as above
	if err != nil {
		// If this machine was paused, the record may have arrived all the same.
		_ = raw.Control(func(fd uintptr) { arrived, _ = peekFirstRecord(int(fd)) }) // a closed connection has none
	}
	return arrived
}

// recordHeaderLen is the length of the header of a TLS record: type, version, length.
const recordHeaderLen = 5

// peekFirstRecord reports whether the first TLS record has arrived whole, and whether there is nothing more
// to wait for. Anything but a handshake counts as whole, because the TLS server refuses it at once.
func peekFirstRecord(fd int) (arrived, done bool) {
	header := make([]byte, recordHeaderLen)
	switch n, _, err := unix.Recvfrom(fd, header, unix.MSG_PEEK); {
	case err == unix.EAGAIN || err == unix.EINTR:
		return false, false
	case err != nil || n == 0:
		return false, true
	case n < recordHeaderLen:
		return false, false
	case header[0] != 22: // handshake
		return true, true
	}
	record := make([]byte, recordHeaderLen+int(binary.BigEndian.Uint16(header[3:])))
	n, _, err := unix.Recvfrom(fd, record, unix.MSG_PEEK)
	arrived = err == nil && n == len(record)
	return arrived, arrived || err != nil
}

func (s *pendingConns) add(c net.Conn) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return false
	}
	if s.conns = append(s.conns, c); len(s.conns) > maxPendingConns {
		s.conns[0].Close()
		s.conns = slices.Delete(s.conns, 0, 1)
	}
	return true
}

func (s *pendingConns) remove(c net.Conn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if i := slices.Index(s.conns, c); i >= 0 {
		s.conns = slices.Delete(s.conns, i, i+1)
	}
}

// closeAll also rejects later connections.
func (s *pendingConns) closeAll() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.closed = true
	for _, c := range s.conns {
		c.Close()
	}
}
