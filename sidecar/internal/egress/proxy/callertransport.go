package proxy

import (
	"net/http"
	"sync"

	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// callerTransport carries the HTTP/2 reads of one connection of a caller. So a client that reconnects or is
// restarted leaves a dead connection behind, as it does without the sidecar. Its connections close when they are idle.
type callerTransport struct {
	mu        sync.Mutex
	transport *http.Transport // nil before the first read
	use       transportUse
	isClosed  bool // the caller's connection has ended
}

// transportUse is what the reads on one transport have in common.
type transportUse struct {
	upstream *upstream
	hold     ownership.Key
	isGRPC   bool
}

type callerTransportKey struct{}

// borrowTransport returns the transport for a read. Call done when the read has ended.
func (c call) borrowTransport(r *http.Request, create func() *http.Transport) (_ *http.Transport, done func()) {
	own := r.Context().Value(callerTransportKey{}).(*callerTransport)
	transport := own.getOrCreate(transportUse{upstream: c.upstream, hold: c.key, isGRPC: isGRPC(r)}, create)
	return transport, func() {
		own.closeIdleIfUnusable()
		c.upstream.used.addTransport(transport)
	}
}

// getOrCreate replaces a transport that has another use. Its reads go on, and its connections then expire.
func (t *callerTransport) getOrCreate(use transportUse, create func() *http.Transport) *http.Transport {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.transport == nil || t.use != use {
		t.transport, t.use = create(), use
	}
	return t.transport
}

// markCallerGone ends the idle connections, which no other caller can use.
func (t *callerTransport) markCallerGone() {
	t.mu.Lock()
	t.isClosed = true
	t.mu.Unlock()
	t.closeIdleIfUnusable()
}

func (t *callerTransport) closeIdleIfUnusable() {
	t.mu.Lock()
	transport, isClosed := t.transport, t.isClosed
	t.mu.Unlock()
	if isClosed && transport != nil {
		transport.CloseIdleConnections()
	}
}
