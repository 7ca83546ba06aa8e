package proxy

import (
	"context"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"syscall"

	"github.com/forgeyard/concurrency/shared/boottime"
	"github.com/forgeyard/concurrency/sidecar/gate"
	"github.com/forgeyard/concurrency/sidecar/internal/delivery"
	"github.com/forgeyard/concurrency/sidecar/internal/egress"
	"github.com/forgeyard/concurrency/sidecar/internal/storage/undelivered"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// This file is for a client that sends a write and leaves without its response, as `cat request >/dev/tcp/...` does.
// A release waits for such a write, and the job fails if the sidecar drops it. A client that waits learns the same
// from its response. So does every client of HTTP/2.

// watchedConn lets a release wait until the requests on a connection have reached their handlers.
type watchedConn struct {
	deliveries *egress.Deliveries
	socket     syscall.Conn
	handlers   atomic.Int64 // that run, and have tracked their write if they have one

	mu      sync.Mutex
	key     ownership.Key    // of the last request; zero before the first one to a base URL
	reading *egress.Transfer // nil after the watch
	write   *trackedWrite    // of the request that is being handled, or nil
}

type watchedConnKey struct{}

// watchConn returns nil for a connection without a socket. It must precede the server's first use of c.
func (p *Proxy) watchConn(c net.Conn, key ownership.Key) *watchedConn {
	socket, ok := unwrapCallerConn(c).(syscall.Conn)
	if !ok {
		return nil
	}
	w := &watchedConn{deliveries: p.cfg.Deliveries, socket: socket, key: key}
	w.reading = w.deliveries.Track(key, egress.Reading, "", w)
	p.watchedConns.Store(c, w)
	return w
}

// withWatchedConn also begins the watch of a connection to the base URLs.
func (p *Proxy) withWatchedConn(ctx context.Context, c net.Conn) context.Context {
	if w, isWatched := p.watchedConns.Load(c); isWatched {
		return context.WithValue(ctx, watchedConnKey{}, w)
	}
	return context.WithValue(ctx, watchedConnKey{}, p.watchConn(c, ownership.Key{}))
}

// onConnState is the http.Server's ConnState.
func (p *Proxy) onConnState(c net.Conn, state http.ConnState) {
	if state == http.StateClosed || state == http.StateHijacked {
		p.unwatchConn(c)
	}
}

func (p *Proxy) unwatchConn(c net.Conn) {
	if found, isWatched := p.watchedConns.LoadAndDelete(c); isWatched {
		w := found.(*watchedConn)
		w.mu.Lock()
		defer w.mu.Unlock()
		w.reading.End()
		w.reading = nil
	}
}

// findWatchedConn returns nil for a request to a fixed address.
func findWatchedConn(r *http.Request) *watchedConn {
	w, _ := r.Context().Value(watchedConnKey{}).(*watchedConn)
	return w
}

// Measure implements delivery.Source.
func (w *watchedConn) Measure() delivery.Progress {
	if w.handlers.Load() > 0 {
		return delivery.Progress{}
	}
	return egress.MeasureArrival(w.socket)
}

// trackRequest takes over from the watch of the connection, until end is called.
func (p *Proxy) trackRequest(r *http.Request, c *call) (end func()) {
	w := findWatchedConn(r)
	if w == nil {
		return func() {}
	}
	if c.isFencedWrite() && r.ProtoMajor == 1 {
		c.write = &trackedWrite{proxy: p, caller: w.socket, arrived: p.cfg.Clock.Boot()}
		c.write.transfer = p.cfg.Deliveries.TrackCall(p.newJobCall(r, *c), c.upstream.provider.Name, c.write)
	}
	w.handlers.Add(1)
	w.noteRequest(c.jobKey(), c.write)
	return func() {
		w.noteRequest(c.jobKey(), nil)
		w.handlers.Add(-1)
		c.write.endWithHandler()
	}
}

// noteRequest keeps the releases of other holds from looking at the connection.
func (w *watchedConn) noteRequest(key ownership.Key, write *trackedWrite) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.write = write
	if w.reading != nil && key != w.key {
		former := w.reading
		w.key = key
		w.reading = w.deliveries.Track(key, egress.Reading, "", w)
		former.End()
	}
}

// failIfRefusalIsUnseen follows a response that the sidecar has made up.
func failIfRefusalIsUnseen(r *http.Request, why *gate.Refusal) {
	w := findWatchedConn(r)
	isOfProvider := why.Code == gate.CodeProviderUnreachable || why.Code == gate.CodeOutcomeUnknown
	if w == nil || isOfProvider || why.Code == gate.CodeBadRequest {
		return
	}
	w.mu.Lock()
	write := w.write
	w.mu.Unlock()
	if write != nil && write.isUnattended() {
		write.transfer.Fail(undelivered.Refused)
	}
}

// failIfCallerUnknown is for a request with the key of a hold whose user was not found.
func (p *Proxy) failIfCallerUnknown(r *http.Request, key ownership.Key) {
	w := findWatchedConn(r)
	_, name, _, _, _ := parseTarget(r)
	u := p.findTable(key).byName[name]
	if w == nil || u == nil || egress.HasWaitedForResponse(w.socket) {
		return
	}
	ofJob := egress.Call{Hold: key, MayUse: u.mayBeUsedBy}
	p.cfg.Deliveries.FailJob(ofJob, undelivered.Failure{Provider: name, Cause: undelivered.UnknownCaller})
}

// trackedWrite is the delivery of one request. Its methods accept nil, for a request that is not tracked.
type trackedWrite struct {
	proxy    *Proxy
	transfer *egress.Transfer
	caller   syscall.Conn
	arrived  boottime.Instant

	provider    atomic.Pointer[syscall.Conn] // nil before the dial
	isReceiving atomic.Bool                  // the sidecar sends nothing until it has the whole request
	isReceived  atomic.Bool                  // the sidecar has the whole request
	isWritten   atomic.Bool                  // the kernel has the whole request
	isAccepted  atomic.Bool                  // the provider has responded with a success, and may still read
	hasDropped  atomic.Bool
}

// Measure implements delivery.Source. It does not wait for a caller that has paused in the middle of its request.
func (t *trackedWrite) Measure() delivery.Progress {
	p := delivery.PendingIf(t.hasDropped.Load() || t.hasBacklog() && t.needsRelease())
	if provider := t.provider.Load(); provider != nil {
		p.Taken = delivery.CountTaken(*provider, 0)
	}
	return p
}

// IsBusy implements egress.Sender.
func (t *trackedWrite) IsBusy() bool { return t.isReceiving.Load() && !t.isReceived.Load() }

func (t *trackedWrite) needsRelease() bool {
	mayBeUnparsed := t.proxy.cfg.Clock.Boot().Sub(t.arrived) < delivery.IdleTime // the body came with the head
	isLeftToSidecar := t.isReceived.Load() || t.isAccepted.Load()
	return mayBeUnparsed || isLeftToSidecar || delivery.IsReadable(t.caller)
}

func (t *trackedWrite) hasBacklog() bool {
	provider := t.provider.Load()
	return provider == nil || !t.isWritten.Load() || delivery.CountUnacked(*provider) > 0
}

// isUnattended reports whether the caller would not learn of a failure, and has not given up by itself.
func (t *trackedWrite) isUnattended() bool {
	if t.isAccepted.Load() {
		return true
	}
	if !delivery.HasPeerClosed(t.caller) {
		return false
	}
	if _, isUnix := t.caller.(*net.UnixConn); isUnix { // the kernel has no times for it
		return !egress.MayHaveTimedOut(t.proxy.cfg.Clock, t.arrived)
	}
	return !egress.HasWaitedForResponse(t.caller)
}

func (t *trackedWrite) noteDialed(provider syscall.Conn) {
	if t != nil {
		t.provider.Store(&provider)
	}
}

func (t *trackedWrite) noteWritten() {
	if t != nil {
		t.isWritten.Store(true)
	}
}

// noteCut must precede a reset for which the provider has given no reason. It does not block.
func (t *trackedWrite) noteCut() {
	if t != nil && t.hasBacklog() && t.isUnattended() {
		t.hasDropped.Store(true)
	}
}

// noteAbort follows a cut of a request that the provider has accepted.
func (t *trackedWrite) noteAbort() {
	if t != nil && !t.isWritten.Load() {
		t.hasDropped.Store(true)
	}
}

func (t *trackedWrite) noteReceiving() {
	if t != nil {
		t.isReceiving.Store(true)
	}
}

func (t *trackedWrite) noteReceived() {
	if t != nil {
		t.isReceived.Store(true)
	}
}

// noteResponse keeps the write tracked beyond its handler, if the provider has accepted it.
func (t *trackedWrite) noteResponse(isAccepted bool) {
	if t != nil {
		t.isAccepted.Store(isAccepted)
	}
}

func (t *trackedWrite) endWithHandler() {
	if t != nil && !t.isAccepted.Load() {
		t.end()
	}
}

// end may be called more than once.
func (t *trackedWrite) end() {
	if t == nil {
		return
	}
	if t.hasDropped.Load() {
		t.transfer.Fail(undelivered.Cut)
	}
	t.transfer.End()
}
