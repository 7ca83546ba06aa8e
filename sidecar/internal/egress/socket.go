package egress

import (
	"errors"
	"io"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// ResetOnClose returns a function for net.Dialer that makes sockets which are reset when they are
// closed. After an ordinary close at the deadline, the kernel could still deliver megabytes
// (FC-102). The duration has no effect: the kernel waits for a provider that is busy. A provider
// that has vanished is found by the keepalive probes of net.Dialer.
func ResetOnClose(time.Duration) func(network, address string, c syscall.RawConn) error {
	return func(_, _ string, c syscall.RawConn) error {
		var err error
		ctl := c.Control(func(fd uintptr) {
			// No TCP_USER_TIMEOUT: it also counts the time in which the provider has no room for
			// more data (tcp(7)).
			err = unix.SetsockoptLinger(int(fd), unix.SOL_SOCKET, unix.SO_LINGER, &unix.Linger{Onoff: 1, Linger: 0})
		})
		return errors.Join(ctl, err)
	}
}

// ResetConn closes a connection so that the peer sees an error.
func ResetConn(c io.Closer) {
	SetLinger(c, 0)
	c.Close()
}

// SetLinger sets how a connection ends when it is closed. With 0 the peer sees an error, also when
// the kernel closes it after this process was killed. With -1 it closes cleanly. A unix socket has
// no such error.
func SetLinger(c any, seconds int) {
	if t, ok := c.(interface{ SetLinger(int) error }); ok {
		_ = t.SetLinger(seconds) // a closed socket needs none
	}
}
