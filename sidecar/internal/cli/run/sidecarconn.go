//go:build linux

package run

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"

	"golang.org/x/sys/unix"

	"github.com/forgeyard/concurrency/sidecar/client"
	"github.com/forgeyard/concurrency/sidecar/internal/jobnet"
)

// sidecarConn is the connection for a request at one sidecar.
type sidecarConn struct {
	*client.Client
	dialer *sharedDialer
	events chan client.Event
}

// newSidecarConn prepares a request at a sidecar. It connects with the first call.
func newSidecarConn(socket string) (*sidecarConn, error) {
	at := &sidecarConn{dialer: &sharedDialer{socket: socket}, events: make(chan client.Event, 1)}
	var err error
	at.Client, err = client.DialFunc(at.dialer.dialAndShare)
	return at, err
}

// sharedDialer makes the run's connection to the sidecar, which treats its close as the end of the
// run. The other processes of the run have it open too: when the run itself is killed, they end
// what it started, and only then is the scope granted to the next holder (DESIGN 6.9). A connection
// to a restarted sidecar is not shared.
type sharedDialer struct {
	socket string

	mu     sync.Mutex
	shared uintptr // a duplicate of the connection; zero before there is one
}

func (l *sharedDialer) dialAndShare(ctx context.Context) (net.Conn, error) {
	conn, err := (&net.Dialer{}).DialContext(ctx, "unix", l.socket)
	if err != nil || jobnet.IsExtraDial(ctx) {
		return conn, err
	}
	c := sharedConn{conn.(*net.UnixConn)}
	fd, err := c.dupFD()
	if err != nil {
		conn.Close()
		return nil, fmt.Errorf("share connection: %w", err)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.shared != 0 {
		_ = unix.Close(int(l.shared)) // the previous connection has ended
	}
	l.shared = fd
	return c, nil
}

// closeSharedFD is for a connection that has ended.
func (l *sharedDialer) closeSharedFD() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.shared != 0 {
		_ = unix.Close(int(l.shared)) // nothing depends on it any more
	}
	l.shared = 0
}

// sharedFD is for the run's other processes.
func (l *sharedDialer) sharedFD() uintptr {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.shared
}

// sharedConn is one that other processes have open too.
type sharedConn struct{ *net.UnixConn }

// Close ends the connection for all.
func (c sharedConn) Close() error {
	_ = c.CloseRead() // the other end may have closed it
	_ = c.CloseWrite()
	return c.UnixConn.Close()
}

// dupFD is a descriptor for other processes. It stays out of package os,
// which would make the connection a blocking one.
func (c sharedConn) dupFD() (uintptr, error) {
	raw, err := c.SyscallConn()
	if err != nil {
		return 0, err
	}
	var fd int
	var dupErr error
	err = raw.Control(func(own uintptr) { fd, dupErr = unix.FcntlInt(own, unix.F_DUPFD_CLOEXEC, 3) })
	return uintptr(fd), errors.Join(err, dupErr)
}
