package egress

import (
	"net"
	"sync"
)

// QueueListener is a net.Listener whose connections were accepted elsewhere.
type QueueListener struct {
	conns chan net.Conn
	ended chan struct{}
	once  sync.Once
}

// NewQueueListener returns an open listener.
func NewQueueListener() *QueueListener {
	return &QueueListener{conns: make(chan net.Conn), ended: make(chan struct{})}
}

// Put blocks until c is accepted. It closes c if the listener is closed first.
func (q *QueueListener) Put(c net.Conn) (isAccepted bool) {
	select {
	case q.conns <- c:
		return true
	case <-q.ended:
		c.Close()
		return false
	}
}

func (q *QueueListener) Accept() (net.Conn, error) {
	select {
	case c := <-q.conns:
		return c, nil
	case <-q.ended:
		return nil, net.ErrClosed
	}
}

func (q *QueueListener) Close() error {
	q.once.Do(func() { close(q.ended) })
	return nil
}

func (q *QueueListener) Addr() net.Addr { return &net.TCPAddr{} }
