//go:build linux

package delivery

import (
	"net"
	"sync/atomic"
	"syscall"
	"time"
)

// ListenerSocket is what TCP and unix listeners have in common.
type ListenerSocket interface {
	net.Listener
	syscall.Conn
	SetDeadline(time.Time) error
}

// Listener is a Source for the connections that its server does not know yet. That server must be one goroutine,
// which tracks each connection before it accepts the next one. Use NewListener.
type Listener struct {
	ListenerSocket
	accepting     interruptibleCall
	isHandingOver atomic.Bool
}

// NewListener takes the deadline of l for itself.
func NewListener(l ListenerSocket) *Listener {
	return &Listener{ListenerSocket: l, accepting: interruptibleCall{setDeadline: l.SetDeadline}}
}

// Accept implements net.Listener.
func (l *Listener) Accept() (net.Conn, error) {
	for {
		c, err := l.AcceptUntilInterrupt()
		if c != nil || err != nil {
			return c, err
		}
	}
}

// AcceptUntilInterrupt is Accept, but returns neither a connection nor an error after Interrupt or Measure.
func (l *Listener) AcceptUntilInterrupt() (c net.Conn, err error) {
	l.EndHandOver()
	wasInterrupted := l.accepting.run(func() error {
		c, err = l.ListenerSocket.Accept()
		l.isHandingOver.Store(err == nil)
		return err
	})
	if wasInterrupted {
		return nil, nil
	}
	return c, err
}

// EndHandOver says that the server has tracked the last connection. A call that accepts says so too.
func (l *Listener) EndHandOver() { l.isHandingOver.Store(false) }

// Interrupt ends the AcceptUntilInterrupt that runs, or else the next one.
func (l *Listener) Interrupt() { l.accepting.interrupt() }

// Measure implements Source.
func (l *Listener) Measure() (p Progress) {
	l.accepting.inspect(func() {
		p = PendingIf(l.isHandingOver.Load() || IsReadable(l))
	})
	return p
}
