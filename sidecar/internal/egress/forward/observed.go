package forward

import (
	"cmp"
	"context"
	"errors"
	"io"
	"sync"
	"time"

	"github.com/forgeyard/concurrency/shared/boottime"
	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/sidecar/internal/egress"
)

// goodbyeTimeout is how long a caller may take to close after its last message. Servers hang up at a
// goodbye, often before they have read all of it.
const goodbyeTimeout = time.Second

// lastDataTime is how long a caller may take to close after a response. From then on the connection is idle, and the
// caller learns of a reset at once, because it could use the connection again.
const lastDataTime = 100 * time.Millisecond

// observer follows both sides of one connection, to tell whether the job has ended it by itself.
type observer struct {
	ctx   context.Context // ends with the connection
	clock clock.Clock

	callerClosed chan struct{}
	received     chan struct{} // has an element after data of the provider

	mu           sync.Mutex
	conversation conversation
	calls        httpCalls
	hungUp       error // of a control message that the provider did not take any more
	hungUpAt     boottime.Instant
	receivedAt   boottime.Instant
	leftWaiting  bool // the provider or a cut has ended the connection before the caller was done
}

func newObserver(ctx context.Context, c clock.Clock) *observer {
	return &observer{ctx: ctx, clock: c, callerClosed: make(chan struct{}), received: make(chan struct{}, 1)}
}

func (o *observer) hasCallerClosed() bool {
	select {
	case <-o.callerClosed:
		return true
	default:
		return false
	}
}

// noteProviderEnd is called when the caller learns that the provider has ended.
func (o *observer) noteProviderEnd() {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.leftWaiting = o.leftWaiting || o.conversation.isAwaitingResponse() && !o.hasCallerClosed()
}

// holdBackHangUp waits for a caller that may be closing by itself, before that learns of the provider's end.
func (o *observer) holdBackHangUp() {
	o.mu.Lock()
	hasRequest := o.conversation.hasRequest
	maySayGoodbye := o.conversation.isAwaitingResponse() || o.conversation.hasSSHSession
	untilIdle := lastDataTime - o.clock.Boot().Sub(o.receivedAt)
	o.mu.Unlock()
	switch {
	case hasRequest:
	case maySayGoodbye:
		hasTimedOut := o.awaitGoodbye()
		o.mu.Lock()
		defer o.mu.Unlock()
		o.leftWaiting = o.leftWaiting || hasTimedOut
	case untilIdle > 0:
		o.awaitClose(untilIdle)
	}
}

// awaitResponse is for a caller that has closed. It blocks while a cut would leave a request without a response, or
// until the connection ends.
func (o *observer) awaitResponse() {
	for o.ctx.Err() == nil {
		_, unansweredWrite := o.judgeHTTP()
		if unansweredWrite == "" && !o.hasGivenUp(providerStillOpen) {
			return
		}
		select {
		case <-o.received:
		case <-o.ctx.Done():
		}
	}
}

// awaitsProviderClose is for a caller that has reset the connection, as a close with unread data does. It reports
// whether the reset must be held back, because the provider's response or close can still make the outcome known. That is only for
// protocols in which the provider cannot take a part for the whole.
func (o *observer) awaitsProviderClose() bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.calls.findUnansweredWrite() != "" {
		return true
	}
	c := &o.conversation
	isFramed := c.isSSH || c.sent.hasOnlyRecords() || o.calls.hadResponse
	return isFramed && c.hasGivenUp(providerStillOpen) && !c.hasGivenUp(providerClosed)
}

func (o *observer) awaitGoodbye() (hasTimedOut bool) { return o.awaitClose(goodbyeTimeout) }

// awaitClose blocks until the caller closes or the connection ends.
func (o *observer) awaitClose(timeout time.Duration) (hasTimedOut bool) {
	timer := o.clock.NewTimer(timeout)
	defer timer.Stop()
	select {
	case <-o.callerClosed:
		return false
	case <-o.ctx.Done():
		return false
	case <-timer.C():
		return true
	}
}

// hangUpError returns the error that Write has held back, or nil.
func (o *observer) hangUpError() error {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.hungUp
}

// isEndedByJob reports whether the caller has closed without being left waiting by the provider.
func (o *observer) isEndedByJob() bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.hasCallerClosed() && !o.leftWaiting
}

func (o *observer) hasRequest() bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.conversation.hasRequest
}

func (o *observer) hasSSHSession() bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.conversation.hasSSHSession
}

// isSSHEndedByProvider reports whether the server, or something on the way, has ended a session under its client.
func (o *observer) isSSHEndedByProvider() bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.conversation.hasSSHSession && o.leftWaiting
}

// noteHTTPRequests takes data of the caller before it is sent. It reports whether the last request is a read, and
// no write waits for its outcome.
func (o *observer) noteHTTPRequests(data []byte) (isReading bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.calls.noteSent(data)
	return o.calls.hasRead && o.calls.hasOnlyReadsLeft()
}

func (o *observer) judgeHTTP() (hasOnlyReadsLeft bool, unansweredWrite string) {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.calls.hasOnlyReadsLeft(), o.calls.findUnansweredWrite()
}

// lacksResponseToWrite does not count a response that has come after the caller had closed.
func (o *observer) lacksResponseToWrite() bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.calls.hasLeftWrite || o.calls.findUnansweredWrite() != ""
}

func (o *observer) hasAllResponses() bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.calls.hasAllResponses()
}

// hadOnlyReads counts only the requests that the sidecar could read.
func (o *observer) hadOnlyReads() bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return !o.calls.hadOtherRequest
}

func (o *observer) isOneWay() bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.conversation.isOneWay
}

func (o *observer) isInsideRequest() bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return !o.calls.isUnreadable() && !o.calls.requests.isBetweenMessages()
}

func (o *observer) isDropped() bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.conversation.isDropped
}

func (o *observer) hasGivenUp(end providerEnd) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.conversation.hasGivenUp(end)
}

// observedCaller is the caller's side of a connection.
type observedCaller struct {
	cleanCloseConn
	*observer
}

func (c observedCaller) CloseWrite() error {
	c.noteProviderEnd()
	return c.cleanCloseConn.CloseWrite()
}

// observedProvider is the provider's side of a connection.
type observedProvider struct {
	egress.Duplex
	*observer
	// beforeReset blocks while the caller is not ready for the reset of the provider.
	beforeReset func()
}

func (p observedProvider) Read(b []byte) (int, error) {
	n, err := p.Duplex.Read(b)
	p.mu.Lock()
	now := p.clock.Boot()
	p.conversation.noteProviderSilentUntil(now)
	if n > 0 {
		p.conversation.noteReceived(b[:n], p.hasCallerClosed(), now)
		p.calls.noteReceived(b[:n])
		p.receivedAt = now
		select {
		case p.received <- struct{}{}:
		default:
		}
	}
	p.mu.Unlock()
	if errors.Is(err, io.EOF) { // the kernel reports a reset only once
		err = cmp.Or(p.hangUpError(), err)
	}
	// An ssh client needs no EOF to end a session or a failed login. One that waits for it was still at work.
	isEndOfSSH := errors.Is(err, io.EOF) && p.hasSSHSession()
	if egress.IsHungUp(err) || isEndOfSSH {
		p.holdBackHangUp()
	}
	if egress.IsHungUp(err) {
		p.beforeReset()
	}
	return n, err
}

// Write implements io.Writer. It drops a goodbye that comes too late, so that the caller's close is seen if that
// comes next. A goodbye can come in several pieces.
func (p observedProvider) Write(b []byte) (int, error) {
	p.mu.Lock()
	p.conversation.noteSent(b, p.clock.Boot())
	p.mu.Unlock()
	n, err := p.Duplex.Write(b)
	if !egress.IsHungUp(err) {
		return n, err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	now := p.clock.Boot()
	if p.hungUp == nil {
		p.hungUpAt = now
	}
	if !p.conversation.mayBeGoodbye() || now.Sub(p.hungUpAt) > goodbyeTimeout {
		return n, err
	}
	p.hungUp = cmp.Or(p.hungUp, err)
	return len(b), nil
}

// CloseWrite implements egress.Duplex: the caller has ended its half.
func (p observedProvider) CloseWrite() error {
	p.mu.Lock()
	p.conversation.noteCallerClosed(p.clock.Boot())
	p.calls.noteCallerClosed()
	p.leftWaiting = p.leftWaiting || p.ctx.Err() != nil // a cut ends the caller's half too
	close(p.callerClosed)
	p.mu.Unlock()
	return p.Duplex.CloseWrite()
}
