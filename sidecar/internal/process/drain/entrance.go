package drain

import (
	"net"
	"sync"
	"time"

	"github.com/forgeyard/concurrency/shared/boottime"
	"github.com/forgeyard/concurrency/shared/clock"
)

// Entrance is every way by which a new connection reaches the gate. Use NewEntrance.
type Entrance struct {
	clock     clock.Clock
	accepting sync.WaitGroup

	mu          sync.Mutex
	isShut      bool
	listeners   map[*listener]bool
	admittedAll boottime.Instant // when the last connection has had its admissionTime
}

// NewEntrance returns an Entrance that is open.
func NewEntrance(c clock.Clock) *Entrance {
	return &Entrance{clock: c, listeners: map[*listener]bool{}}
}

// Enter reports whether a connection that came by no listener may be served.
func (e *Entrance) Enter() bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	if !e.isShut {
		e.admittedAll = e.clock.Boot().Add(admissionTime)
	}
	return !e.isShut
}

// Wrap returns a listener that accepts nothing once the Entrance is shut. Its server notices nothing of that.
// Connections wait if there is a copy of the socket, and are refused otherwise.
func (e *Entrance) Wrap(inner net.Listener) net.Listener {
	l := &listener{Listener: inner, entrance: e, closeInner: sync.OnceValue(inner.Close), closed: make(chan struct{})}
	e.mu.Lock()
	defer e.mu.Unlock()
	e.listeners[l] = true
	return l
}

// IsShut reports whether a stop lets no further connection in.
func (e *Entrance) IsShut() bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.isShut
}

// HasShutPort reports whether a listener with this TCP port was shut.
func (e *Entrance) HasShutPort(port uint16) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	if !e.isShut {
		return false
	}
	for l := range e.listeners {
		if at, ok := l.Addr().(*net.TCPAddr); ok && at.Port == int(port) {
			return true
		}
	}
	return false
}

// shutListeners lets no further connection in. It returns how long the last one may still take to reach the gate.
func (e *Entrance) shutListeners() time.Duration {
	e.mu.Lock()
	e.isShut = true
	for l := range e.listeners {
		_ = l.closeInner() // Close returns the error
	}
	e.mu.Unlock()
	e.accepting.Wait()
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.admittedAll.Sub(e.clock.Boot())
}

// beginAccept reports whether a listener may accept. If so, endAccept must follow.
func (e *Entrance) beginAccept() bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	if !e.isShut {
		e.accepting.Add(1)
	}
	return !e.isShut
}

func (e *Entrance) endAccept(hasAccepted bool) (isShut bool) {
	defer e.accepting.Done()
	e.mu.Lock()
	defer e.mu.Unlock()
	if hasAccepted {
		e.admittedAll = e.clock.Boot().Add(admissionTime)
	}
	return e.isShut
}

type listener struct {
	net.Listener
	entrance   *Entrance
	closeInner func() error
	closed     chan struct{}
}

func (l *listener) Accept() (net.Conn, error) {
	if l.entrance.beginAccept() {
		c, err := l.Listener.Accept()
		if isShut := l.entrance.endAccept(err == nil); err == nil || !isShut {
			return c, err
		}
	}
	<-l.closed
	return nil, net.ErrClosed
}

func (l *listener) Close() error {
	l.entrance.mu.Lock()
	if l.entrance.listeners[l] {
		delete(l.entrance.listeners, l)
		close(l.closed)
	}
	l.entrance.mu.Unlock()
	return l.closeInner()
}
