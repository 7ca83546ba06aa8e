package postgres

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"
	"golang.org/x/sys/unix"

	"github.com/forgeyard/concurrency/authority/store"
)

const (
	// dialTimeout is for the TCP handshake with one address. Most lost packets are
	// retransmitted within it.
	dialTimeout = 1500 * time.Millisecond
	// unackedTimeout is how long the kernel waits for the other end to acknowledge
	// anything before it reports the connection as broken. Its own default is about
	// 15 minutes (tcp(7), tcp_retries2).
	unackedTimeout = 5 * time.Second
)

// newDialer makes connections that notice a host that is gone, also while they wait for
// a response: the probes count for TCP_USER_TIMEOUT too (tcp(7)). timeout is the
// connect_timeout of the address, or 0.
func newDialer(timeout time.Duration) *net.Dialer {
	return &net.Dialer{
		Timeout:         cmp.Or(timeout, dialTimeout),
		KeepAliveConfig: net.KeepAliveConfig{Enable: true, Idle: unackedTimeout, Interval: time.Second, Count: 5},
		Control: func(network, _ string, c syscall.RawConn) error {
			if !strings.HasPrefix(network, "tcp") {
				return nil
			}
			var err error
			ctl := c.Control(func(fd uintptr) {
				err = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT, int(unackedTimeout.Milliseconds()))
			})
			return errors.Join(ctl, err)
		},
	}
}

// sockets are the open connections of a store. They can be closed from outside: pgx
// waits up to 15 s for a connection that does not respond, and the pool with it.
type sockets struct {
	dial pgconn.DialFunc
	turn atomic.Int64 // rises with each heartbeat; a logical clock for reads

	mu     sync.Mutex
	open   map[*socket]struct{}
	closed bool
}

// socket records the last turn in which it received data.
type socket struct {
	net.Conn
	owner        *sockets
	lastReadTurn atomic.Int64
}

// Dial implements pgconn.DialFunc.
func (s *sockets) Dial(ctx context.Context, network, address string) (net.Conn, error) {
	conn, err := s.dial(ctx, network, address)
	if err != nil {
		return nil, err
	}
	c := &socket{Conn: conn, owner: s}
	c.lastReadTurn.Store(s.turn.Load())
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		conn.Close()
		return nil, net.ErrClosed
	}
	s.open[c] = struct{}{}
	return c, nil
}

// Read implements net.Conn.
func (c *socket) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if n > 0 {
		c.lastReadTurn.Store(c.owner.turn.Load())
	}
	return n, err
}

// Close implements net.Conn.
func (c *socket) Close() error {
	c.owner.mu.Lock()
	delete(c.owner.open, c)
	c.owner.mu.Unlock()
	return c.Conn.Close()
}

// closeSilentSince closes every connection that has received nothing since that turn began. Calls
// that wait on them fail.
func (s *sockets) closeSilentSince(turn int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for c := range s.open {
		if c.lastReadTurn.Load() < turn {
			c.Conn.Close()
		}
	}
}

// closeAll closes every connection and allows no other.
func (s *sockets) closeAll() {
	s.mu.Lock()
	s.closed = true
	s.mu.Unlock()
	s.closeSilentSince(s.turn.Load() + 1)
}

// loadTimeout is for the part of a transaction that is safe to retry. It waits at most a second for
// each lock.
const loadTimeout = 3 * time.Second

// errLoadTimeout says that the load has timed out: the connection may be dead.
var errLoadTimeout = errors.New("no response in time")

func (s *Store) loadWithTimeout(ctx context.Context, conn *pgxpool.Conn, b store.Batch, mine *replicaRow) (snapshot, error) {
	soon, cancel := context.WithTimeout(ctx, loadTimeout)
	defer cancel()
	l, err := s.lockAndLoad(soon, conn, b, mine)
	if err != nil && soon.Err() != nil && ctx.Err() == nil {
		err = fmt.Errorf("%w: %w: %w", store.ErrUnavailable, errLoadTimeout, err)
	}
	return l, err
}
