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

// ErrDeserted is returned when a provider closed a connection in order before the caller did,
// without an answer to the last data. The kernel closes the connections of a crashed process in
// the same way.
var ErrDeserted = errors.New("closed by the provider")

// parting is how long the caller may take to close its half after the provider has closed the
// other one. Both sides close a session after its last message.
const parting = time.Second

// attentive is the provider's side of a connection. It records which side sent last, and so
// whether the end of the provider's half is an answer. The caller sees that end afterwards.
type attentive struct {
	Duplex
	caller Duplex
	ctx    context.Context // ends with the connection
	clock  clock.Clock

	asked    atomic.Bool   // the last bytes were the caller's
	writing  atomic.Value  // a chan struct{} that is closed when the last write has ended
	deserted atomic.Bool   // the provider ended after them, and nothing was said since
	left     chan struct{} // closed when the caller has ended its half
	broken   chan struct{} // closed when the provider has hung up in the middle of a write
}

func newAttentive(ctx context.Context, c clock.Clock, caller, provider Duplex) *attentive {
	a := &attentive{Duplex: provider, caller: caller, ctx: ctx, clock: c, left: make(chan struct{}), broken: make(chan struct{})}
	idle := make(chan struct{})
	close(idle)
	a.writing.Store(idle)
	return a
}

// Read implements io.Reader.
func (a *attentive) Read(b []byte) (int, error) {
	n, err := a.Duplex.Read(b)
	if n > 0 {
		a.asked.Store(false)
	}
	if errors.Is(err, io.EOF) {
		a.ended()
	}
	return n, err
}

// ended judges the provider's end.
func (a *attentive) ended() {
	timer := a.clock.NewTimer(parting)
	defer timer.Stop()
	if a.answered(timer) {
		return
	}
	select {
	case <-a.left:
	case <-a.broken:
	case <-a.ctx.Done():
	case <-timer.C():
		a.deserted.Store(true)
	}
}

// answered reports whether the provider's end is judged: it follows an answer, and the caller sends
// nothing more. The answer may be quicker than the return of the write. Of a caller that goes on, the next
// write tells whether the provider still reads.
func (a *attentive) answered(timer clock.Timer) bool {
	for look := range 2 { // what the caller sends can be between its socket and the provider's
		if look > 0 {
			_ = clock.Wait(a.ctx, a.clock, firstLook)
		}
		select {
		case <-a.writing.Load().(chan struct{}):
		case <-timer.C():
			a.deserted.Store(true) // until more is written
			return true
		case <-a.ctx.Done():
			return true
		}
		if a.asked.Load() || unread(a.caller) {
			return false
		}
	}
	return true
}

// Write implements io.Writer. It notes bytes before they are on their way: the
// answer may be quick.
func (a *attentive) Write(b []byte) (int, error) {
	a.asked.Store(true)
	written := make(chan struct{})
	a.writing.Store(written)
	defer close(written)
	n, err := a.Duplex.Write(b)
	switch {
	case err == nil:
		a.deserted.Store(false) // a provider that reads more has not crashed
	case HungUp(err):
		close(a.broken) // nothing is written after an error
	}
	return n, err
}

// isBroken reports whether the provider hung up in the middle of a write.
func (a *attentive) isBroken() bool {
	select {
	case <-a.broken:
		return true
	default:
		return false
	}
}

// HungUp reports whether a write failed because the other end has closed the connection. What it
// sent before that can still be read.
func HungUp(err error) bool {
	return errors.Is(err, syscall.EPIPE) || errors.Is(err, syscall.ECONNRESET)
}

// CloseWrite implements Duplex: the caller has ended its half.
func (a *attentive) CloseWrite() error {
	close(a.left)
	return a.Duplex.CloseWrite()
}
