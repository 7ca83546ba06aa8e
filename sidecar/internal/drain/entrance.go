package drain

import (
	"context"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/forgeyard/concurrency/shared/boottime"
	"github.com/forgeyard/concurrency/shared/clock"
)

// Entrance is every way by which a new connection reaches the gate. A stop first pauses it, which it can undo,
// and then shuts it. Use NewEntrance.
type Entrance struct {
	clock      clock.Clock
	accepting  sync.WaitGroup
	isStopping atomic.Bool

	mu          sync.Mutex
	resumed     chan struct{} // closed at the end of the pause; nil: it is not paused
	isShut      bool          // it is paused too, for good
	listeners   map[*listener]bool
	admittedAll boottime.Instant // when the last connection has had its admissionTime
	// keptAlive counts the running requests whose connection stays open after the response.
	keptAlive int
}

// NewEntrance returns an Entrance that is open.
func NewEntrance(c clock.Clock) *Entrance {
	return &Entrance{clock: c, listeners: map[*listener]bool{}}
}

// IsStopping reports whether a stop has begun, so that new jobs have to wait for the next process.
func (e *Entrance) IsStopping() bool { return e.isStopping.Load() }

// Enter reports whether a call that came by no listener may be served.
func (e *Entrance) Enter() bool { return e.enterOrWatch() == nil }

// AwaitEntry is Enter, but blocks while the Entrance is paused. It returns false when ctx ends first.
func (e *Entrance) AwaitEntry(ctx context.Context) bool {
	for {
		resumed := e.enterOrWatch()
		if resumed == nil {
			return true
		}
		select {
		case <-resumed:
		case <-ctx.Done():
			return false
		}
	}
}

func (e *Entrance) enterOrWatch() (resumed <-chan struct{}) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.resumed == nil {
		e.admittedAll = e.clock.Boot().Add(admissionTime)
	}
	return e.resumed
}

// WrapHandler makes a request during a pause the last one of its connection. The client sends the next one over a
// new connection, which waits. Closing an idle connection instead could meet a write that is just being sent.
func (e *Entrance) WrapHandler(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if e.beginKeptAlive() {
			defer e.endKeptAlive()
		} else {
			w.Header().Set("Connection", "close")
		}
		next.ServeHTTP(w, r)
	})
}

// beginKeptAlive reports whether a request may leave its connection open. If so, endKeptAlive must follow.
func (e *Entrance) beginKeptAlive() bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.resumed != nil {
		return false
	}
	e.keptAlive++
	return true
}

// endKeptAlive gives the client time for its next request. The end of a write is the very moment at which a stop
// finds nothing in flight, and at which a busy client writes again.
func (e *Entrance) endKeptAlive() {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.keptAlive--
	e.admittedAll = e.clock.Boot().Add(admissionTime)
}

// admissionLeftLocked returns how long a call on an open connection may still take to reach the gate.
func (e *Entrance) admissionLeftLocked() time.Duration {
	if e.keptAlive > 0 { // A write leaves the gate before its handler returns.
		return admissionTime
	}
	return e.admittedAll.Sub(e.clock.Boot())
}

// Pausable is a listener whose socket the next process gets, so that connections can wait in it.
type Pausable interface{ SetPaused(bool) }

// Wrap returns a listener that accepts nothing once the Entrance is shut. Its server notices nothing of that.
// Connections wait if there is a copy of the socket, and are refused otherwise. A pause affects it only if inner
// has the method SetPaused.
func (e *Entrance) Wrap(inner net.Listener) net.Listener {
	l := &listener{Listener: inner, entrance: e, closeInner: sync.OnceValue(inner.Close), closed: make(chan struct{})}
	e.mu.Lock()
	defer e.mu.Unlock()
	e.listeners[l] = true
	if e.resumed != nil {
		l.setPausedLocked(true)
	}
	return l
}

// ExemptFromPause lets the listener at an address accept until the Entrance is shut. Its server calls AwaitEntry.
func (e *Entrance) ExemptFromPause(at net.Addr) {
	e.mu.Lock()
	defer e.mu.Unlock()
	for l := range e.listeners {
		if l.Addr().String() == at.String() {
			l.isExempt = true
		}
	}
}

// pause lets new calls wait. It returns how long the last one may still take to reach the gate.
func (e *Entrance) pause() time.Duration {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.resumed = make(chan struct{})
	for l := range e.listeners {
		l.setPausedLocked(true)
	}
	return e.admissionLeftLocked()
}

func (e *Entrance) resume() {
	e.mu.Lock()
	defer e.mu.Unlock()
	close(e.resumed)
	e.resumed = nil
	for l := range e.listeners {
		l.setPausedLocked(false)
	}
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

// shutListeners follows pause, and lets no further connection in. It returns how long the last one may still take to reach the gate.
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
	return e.admissionLeftLocked()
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
	isExempt   bool // guarded by the mutex of entrance
}

func (l *listener) setPausedLocked(isPaused bool) {
	if inner, ok := l.Listener.(Pausable); ok && !l.isExempt {
		inner.SetPaused(isPaused)
	}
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
