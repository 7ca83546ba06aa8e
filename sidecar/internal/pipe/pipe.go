package pipe

import (
	"context"
	"errors"
	"net"
	"sync"
	"syscall"
)

// Conn is one end of a connection within this process.
type Conn struct {
	net.Conn
	delay func()
}

func (c *Conn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if n > 0 {
		c.delay()
	}
	return n, err
}

func (c *Conn) Write(b []byte) (int, error) {
	c.delay()
	return c.Conn.Write(b)
}

func (*Conn) LocalAddr() net.Addr { return loopbackAddr() }

// SyscallConn implements syscall.Conn. It always fails.
func (*Conn) SyscallConn() (syscall.RawConn, error) { return nil, errors.ErrUnsupported }

// Listener accepts the connections that its Dial makes.
type Listener struct {
	delay   func()
	dialed  chan net.Conn
	closed  chan struct{}
	closing sync.Once
}

// Listen returns a Listener. delay is called before a connection is made, and before data leaves or
// arrives at either end. It may block. It may be nil.
func Listen(delay func()) *Listener {
	if delay == nil {
		delay = func() {}
	}
	return &Listener{delay: delay, dialed: make(chan net.Conn), closed: make(chan struct{})}
}

// Dial blocks until the connection is accepted.
func (l *Listener) Dial(ctx context.Context) (net.Conn, error) {
	l.delay()
	near, far := net.Pipe()
	select {
	case l.dialed <- &Conn{far, l.delay}:
		return &Conn{near, l.delay}, nil
	case <-l.closed:
		return nil, net.ErrClosed
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

func (l *Listener) Accept() (net.Conn, error) {
	select {
	case c := <-l.dialed:
		return c, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

func (l *Listener) Close() error {
	l.closing.Do(func() { close(l.closed) })
	return nil
}

func (*Listener) Addr() net.Addr { return loopbackAddr() }

// loopbackAddr is on the loopback interface, as the servers require. No socket can listen on its port 0.
func loopbackAddr() net.Addr { return &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)} }
