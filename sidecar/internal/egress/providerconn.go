package egress

import (
	"context"
	"errors"
	"io"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/forgeyard/concurrency/shared/clock"
)

// ErrClosedWithoutResponse is returned when a provider closed a connection cleanly before the caller did,
// without a response to the last data. The kernel closes the connections of a crashed process in
// the same way.
var ErrClosedWithoutResponse = errors.New("closed by the provider")

// halfCloseTimeout is how long the caller may take to close its half after the provider has closed the
// other one. Both sides close a session after its last message.
const halfCloseTimeout = time.Second

// providerConn is the provider's side of a connection. It records which side sent last, and so
// whether the provider's EOF follows a response. The caller sees the EOF after that is decided.
type providerConn struct {
	Duplex
	caller Duplex
	ctx    context.Context // ends with the connection
	clock  clock.Clock

	callerSentLast atomic.Bool   // the last bytes were the caller's
	writing        atomic.Value  // a chan struct{} that is closed when the last write has ended
	unanswered     atomic.Bool   // the provider closed after them, and no write has succeeded since
	callerClosed   chan struct{} // closed when the caller has ended its half
	broken         chan struct{} // closed when the provider has hung up in the middle of a write
}

func newProviderConn(ctx context.Context, c clock.Clock, caller, provider Duplex) *providerConn {
	a := &providerConn{Duplex: provider, caller: caller, ctx: ctx, clock: c, callerClosed: make(chan struct{}), broken: make(chan struct{})}
	idle := make(chan struct{})
	close(idle)
	a.writing.Store(idle)
	return a
}

func (a *providerConn) Read(b []byte) (int, error) {
	n, err := a.Duplex.Read(b)
	if n > 0 {
		a.callerSentLast.Store(false)
	}
	if errors.Is(err, io.EOF) {
		a.handleProviderEOF()
	}
	return n, err
}

// handleProviderEOF decides whether the provider closed without a response.
func (a *providerConn) handleProviderEOF() {
	timer := a.clock.NewTimer(halfCloseTimeout)
	defer timer.Stop()
	if a.isCloseDecided(timer) {
		return
	}
	select {
	case <-a.callerClosed:
	case <-a.broken:
	case <-a.ctx.Done():
	case <-timer.C():
		a.unanswered.Store(true)
	}
}

// isCloseDecided reports whether the provider's EOF needs no further wait: it follows a response,
// and the caller sends nothing more. The response may arrive before the write returns. If the
// caller continues, its next write shows whether the provider still reads.
func (a *providerConn) isCloseDecided(timer clock.Timer) bool {
	for poll := range 2 { // what the caller sends can be between its socket and the provider's
		if poll > 0 {
			_ = clock.Wait(a.ctx, a.clock, firstPollInterval)
		}
		select {
		case <-a.writing.Load().(chan struct{}):
		case <-timer.C():
			a.unanswered.Store(true) // until more is written
			return true
		case <-a.ctx.Done():
			return true
		}
		if a.callerSentLast.Load() || HasUnreadData(a.caller) {
			return false
		}
	}
	return true
}

// Write implements io.Writer. It notes bytes before they are on their way: the response may be quick.
func (a *providerConn) Write(b []byte) (int, error) {
	a.callerSentLast.Store(true)
	written := make(chan struct{})
	a.writing.Store(written)
	defer close(written)
	n, err := a.Duplex.Write(b)
	switch {
	case err == nil:
		a.unanswered.Store(false) // a provider that reads more has not crashed
	case IsHungUp(err):
		close(a.broken) // nothing is written after an error
	}
	return n, err
}

// isBroken reports whether the provider hung up in the middle of a write.
func (a *providerConn) isBroken() bool { return isClosed(a.broken) }

// hasCallerClosed reports whether the caller has ended its half.
func (a *providerConn) hasCallerClosed() bool { return isClosed(a.callerClosed) }

func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

// IsHungUp reports whether a write failed because the other end has closed the connection. What it
// sent before that can still be read.
func IsHungUp(err error) bool {
	return errors.Is(err, syscall.EPIPE) || errors.Is(err, syscall.ECONNRESET)
}

// IsPeerClosed is IsHungUp for the error of any call on a socket.
func IsPeerClosed(err error) bool { return IsHungUp(err) || errors.Is(err, syscall.ENOTCONN) }

// CloseWrite implements Duplex: the caller has ended its half.
func (a *providerConn) CloseWrite() error {
	close(a.callerClosed)
	return a.Duplex.CloseWrite()
}
