package joblisten

import (
	"errors"
	"net"
	"net/netip"
	"os"
	"sync"
	"time"

	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/sidecar/internal/egress"
)

// Listeners are the TCP listeners of a sidecar. Use New.
type Listeners struct {
	clock clock.Clock

	mu        sync.Mutex
	byAddress map[netip.AddrPort]*listener
}

func New(c clock.Clock) *Listeners {
	return &Listeners{clock: c, byAddress: map[netip.AddrPort]*listener{}}
}

// Wrap returns a listener that also returns the connections to its address in the namespaces of jobs.
func (all *Listeners) Wrap(own *net.TCPListener) net.Listener {
	at := own.Addr().(*net.TCPAddr).AddrPort()
	l := &listener{own: own, all: all, at: netip.AddrPortFrom(at.Addr().Unmap(), at.Port()), sockets: map[socketKey]*jobSocket{}}
	l.changed.L = &l.mu
	all.mu.Lock()
	defer all.mu.Unlock()
	all.byAddress[l.at] = l
	return l
}

// Has reports whether the sidecar listens on an address.
func (all *Listeners) Has(at netip.AddrPort) bool { return all.find(at) != nil }

func (all *Listeners) find(at netip.AddrPort) *listener {
	all.mu.Lock()
	defer all.mu.Unlock()
	return all.byAddress[at]
}

// listener is one address of the sidecar. A connection of a job interrupts Accept by a deadline, so that
// those of the machine pass no further goroutine.
type listener struct {
	own *net.TCPListener
	all *Listeners
	at  netip.AddrPort

	mu       sync.Mutex
	sockets  map[socketKey]*jobSocket
	accepted []net.Conn // from sockets
	isClosed bool
	isPaused bool      // connections of the machine stay in the queue of own
	changed  sync.Cond // of the three fields above
}

func (l *listener) Accept() (net.Conn, error) {
	for {
		if c := l.dequeue(); c != nil {
			return c, nil
		}
		c, err := l.own.Accept()
		if !errors.Is(err, os.ErrDeadlineExceeded) {
			return c, err
		}
		_ = l.own.SetDeadline(time.Time{}) // a closed listener fails in the next Accept
	}
}

// SetPaused leaves the connections of the machine in the queue of their socket, or accepts them again. Those from
// the namespaces of jobs are always accepted, because the next process does not get their sockets.
func (l *listener) SetPaused(isPaused bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.isPaused = isPaused
	l.interruptAcceptLocked()
}

func (l *listener) interruptAcceptLocked() {
	l.changed.Broadcast()
	_ = l.own.SetDeadline(time.Unix(1, 0)) // a closed listener needs none
}

// dequeue returns a connection of a job, or nil. It blocks while the listener is paused and has none.
func (l *listener) dequeue() net.Conn {
	l.mu.Lock()
	defer l.mu.Unlock()
	for l.isPaused && !l.isClosed && len(l.accepted) == 0 {
		l.changed.Wait()
	}
	if len(l.accepted) == 0 {
		return nil
	}
	c := l.accepted[0]
	l.accepted = l.accepted[1:]
	return c
}

func (l *listener) enqueue(c net.Conn) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.isClosed {
		egress.ResetConn(c)
		return
	}
	l.accepted = append(l.accepted, c)
	l.interruptAcceptLocked()
}

func (l *listener) Addr() net.Addr { return l.own.Addr() }

func (l *listener) Close() error {
	l.all.mu.Lock()
	if l.all.byAddress[l.at] == l {
		delete(l.all.byAddress, l.at)
	}
	l.all.mu.Unlock()

	l.mu.Lock()
	defer l.mu.Unlock()
	for _, s := range l.sockets {
		s.tcp.Close()
	}
	for _, c := range l.accepted {
		egress.ResetConn(c)
	}
	l.sockets = nil
	l.accepted = nil
	l.isClosed = true
	l.changed.Broadcast()
	return l.own.Close()
}
