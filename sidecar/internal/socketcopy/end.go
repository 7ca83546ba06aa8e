//go:build linux

package socketcopy

import (
	"cmp"
	"errors"
	"io"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/forgeyard/concurrency/sidecar/internal/delivery"
)

// Conn is what TCP and unix sockets have in common.
type Conn interface {
	net.Conn
	syscall.Conn
	CloseRead() error
	CloseWrite() error
}

// End is one of the two sockets of a connection that is copied. One goroutine reads it, and must write each piece to
// the other end before it reads again. Other readers and writers may lie in between.
type End struct {
	Conn
	other *End
	isTCP bool

	buffered int  // what Conn returns before it reads the socket
	isUrgent bool // the last read has returned an urgent byte

	writing       sync.Mutex
	wasReset      atomic.Bool
	hasFailed     atomic.Bool // a write
	isWriteClosed atomic.Bool
}

// NewEnd takes how many bytes c has already read from its socket.
func NewEnd(c Conn, buffered int) *End {
	_, isUnix := c.LocalAddr().(*net.UnixAddr)
	if !isUnix {
		KeepUrgentData(c)
	}
	return &End{Conn: c, isTCP: !isUnix, buffered: buffered}
}

// KeepUrgentData leaves urgent bytes in the stream, where a read would otherwise skip them (tcp(7)).
func KeepUrgentData(c syscall.Conn) {
	_, _ = delivery.Ask(c, func(fd int) (bool, error) { // a closed socket fails in the read
		return true, unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_OOBINLINE, 1)
	})
}

// Join must precede the first write to either end.
func Join(a, b *End) {
	a.other = b
	b.other = a
}

// Read returns an urgent byte alone. It returns ECONNRESET also if the kernel has reported the reset to a write.
func (e *End) Read(b []byte) (int, error) {
	if e.buffered > 0 || !e.isTCP {
		n, err := e.Conn.Read(b)
		e.buffered = max(e.buffered-n, 0)
		return n, err
	}
	// A read stops before an urgent byte, unless that is its first one. So the data must be there before the check.
	events, err := e.awaitEvents(unix.POLLIN|unix.POLLPRI, func(events int16) bool { return events != 0 })
	if err != nil {
		return 0, err
	}
	e.isUrgent = events&unix.POLLPRI != 0 && e.isAtUrgentByte()
	if e.isUrgent {
		b = b[:1]
	}
	n, err := e.Conn.Read(b)
	if errors.Is(err, unix.ECONNRESET) {
		e.wasReset.Store(true)
	}
	if errors.Is(err, io.EOF) && events&unix.POLLHUP != 0 {
		e.writing.Lock() // no write blocks any more
		defer e.writing.Unlock()
		if e.wasReset.Load() {
			return n, os.NewSyscallError("read", unix.ECONNRESET)
		}
	}
	return n, err
}

// awaitEvents blocks until isEnough accepts the events of the socket. It fails as a read does.
func (e *End) awaitEvents(wanted int16, isEnough func(events int16) bool) (events int16, _ error) {
	raw, err := e.SyscallConn()
	if err != nil {
		return 0, err
	}
	err = raw.Read(func(fd uintptr) bool {
		events, _ = delivery.PollDescriptor(int(fd), wanted) // none after an error
		return isEnough(events)
	})
	return events, err
}

func (e *End) isAtUrgentByte() bool {
	isAtMark, _ := delivery.Ask(e, func(fd int) (int, error) { return unix.IoctlGetInt(fd, unix.SIOCATMARK) }) // 0 after an error
	return isAtMark != 0
}

// Write sends a byte as urgent if the other end has just read it so.
func (e *End) Write(b []byte) (n int, err error) {
	e.writing.Lock()
	defer e.writing.Unlock()
	if e.other.isUrgent && e.isTCP {
		n, err = e.writeUrgent(b)
	} else {
		n, err = e.Conn.Write(b)
	}
	if err != nil {
		e.hasFailed.Store(true)
	}
	if e.isTCP && errors.Is(err, unix.ECONNRESET) {
		e.wasReset.Store(true)
	}
	return n, err
}

func (e *End) writeUrgent(b []byte) (n int, sendErr error) {
	raw, err := e.SyscallConn()
	if err != nil {
		return 0, err
	}
	err = raw.Write(func(fd uintptr) bool {
		n, sendErr = unix.SendmsgN(int(fd), b, nil, nil, unix.MSG_OOB|unix.MSG_NOSIGNAL)
		return !errors.Is(sendErr, unix.EAGAIN)
	})
	return n, cmp.Or(err, sendErr)
}

// CloseWrite passes on a half-close.
func (e *End) CloseWrite() error {
	e.isWriteClosed.Store(true)
	return e.Conn.CloseWrite()
}

// WasReset reports whether the stream from a peer over TCP has ended with a reset.
func (e *End) WasReset() bool { return e.wasReset.Load() }

// IsWriteOver reports whether nothing more goes to the peer.
func (e *End) IsWriteOver() bool { return e.isWriteClosed.Load() || e.hasFailed.Load() }

// AwaitPeerGone follows the clean end of the peer's half. It returns true when the peer turns out to have closed its
// socket, which TCP shows only at the next data. It returns false after CloseWrite or Close.
func (e *End) AwaitPeerGone() bool {
	for {
		_, err := e.awaitEvents(0, func(events int16) bool { return events&unix.POLLHUP != 0 })
		if !errors.Is(err, os.ErrDeadlineExceeded) {
			return err == nil && !e.isWriteClosed.Load()
		}
		_ = e.SetReadDeadline(time.Time{}) // a delivery.Meter has set it
	}
}
