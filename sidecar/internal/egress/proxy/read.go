package proxy

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"sync/atomic"

	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/sidecar/gate"
	"github.com/forgeyard/concurrency/sidecar/internal/egress"
	"github.com/forgeyard/concurrency/sidecar/internal/egress/proxy/http1"
)

// handleRead forwards an operation that changes nothing. Most reads pass in any state of the hold.
// A gated one needs a permit, waits for it as a write does, and is cut with the hold.
func (p *Proxy) handleRead(w http.ResponseWriter, r *http.Request, c call) {
	if c.op.Fenced() {
		p.handleGatedRead(w, r, c)
		return
	}
	if _, refused := p.cfg.Gate.AdmitRead(c.key); refused != nil {
		p.rejectRequest(w, r, c, cmp.Or(p.cfg.Gate.CheckEnded(c.key), refused))
		return
	}
	p.forwardRead(w, r, c)
}

func (p *Proxy) handleGatedRead(w http.ResponseWriter, r *http.Request, c call) {
	permit, refused := p.cfg.Gate.Admit(c.key)
	if refused.MayWait() {
		waiting := p.newWaitingRequest(c)
		permit, refused = p.readmit(r, &waiting, refused)
	}
	if refused != nil {
		p.rejectRequest(w, r, c, refused)
		return
	}
	defer permit.Done()
	untilCut, cancel := context.WithCancel(r.Context())
	defer cancel()
	stopWatchingCut := p.cfg.Gate.OnCut(c.key, cancel)
	defer stopWatchingCut()
	if r.ContentLength != 0 {
		stopWatchingUpload := runAtEvent(p.cfg.Gate.OnCut, c.key, func() { stopReading(w) })
		defer stopWatchingUpload()
	}
	p.forwardRead(w, r.WithContext(untilCut), c)
}

// forwardRead sends a request without a permit and without an intent.
func (p *Proxy) forwardRead(w http.ResponseWriter, r *http.Request, c call) {
	p.metrics.reads.Inc()
	header := c.disableCompressionIfInspected(passthroughHeaders(r.Header), r.URL.RawQuery)
	req := c.newUpstreamRequest(r.Context(), r, header)
	if isGRPC(r) {
		p.forwardGRPCRead(w, r, c, req)
		return
	}
	if c.needsPings(r) {
		p.forwardPingedRead(w, r, c, req)
		return
	}
	var upload *streamedBody
	if r.ContentLength != 0 {
		upload = &streamedBody{from: r.Body}
		req.Body, req.ContentLength = io.NopCloser(upload), r.ContentLength
	}
	l, resp, err := c.upstream.roundTripRead(req, w)
	if err != nil {
		p.writeReadFailure(w, r, c, err)
		return
	}
	defer c.upstream.idle.putRead(l)
	if upload != nil && !upload.ended.Load() && r.ProtoMajor == 1 {
		w.Header().Set("Connection", "close") // else net/http discards the rest of the upload before it responds
	}
	p.relayReadResponse(w, r, c, resp, l.client.Head())
}

func (p *Proxy) forwardGRPCRead(w http.ResponseWriter, r *http.Request, c call, req *http.Request) {
	req.Header.Set("Te", "trailers")
	if r.ContentLength != 0 {
		req.Body, req.ContentLength = r.Body, r.ContentLength
	}
	transport := c.upstream.grpcReadTransport()
	defer c.upstream.used.addTransport(transport)
	resp, err := transport.RoundTrip(req) // no timeout: a watch may send its headers with its first event
	if err != nil {
		p.writeReadFailure(w, r, c, err)
		return
	}
	if err := http1.CheckStatus(resp.StatusCode); err != nil {
		resp.Body.Close()
		p.writeReadFailure(w, r, c, err)
		return
	}
	p.relayReadResponse(w, r, c, resp, describeGRPCHead(resp))
}

func (p *Proxy) relayReadResponse(w http.ResponseWriter, r *http.Request, c call, resp *http.Response, head http1.Head) {
	defer resp.Body.Close()
	p.rewriteLinks(resp, r, c)
	if err := p.relayResponse(w, flushWriter{w}, resp, head); err != nil {
		panic(http.ErrAbortHandler) // the caller must see that the response is not whole
	}
}

// streamedBody is the body of a read, which is forwarded while it arrives.
type streamedBody struct {
	from  io.Reader
	ended atomic.Bool
}

// Read implements io.Reader.
func (s *streamedBody) Read(b []byte) (int, error) {
	n, err := s.from.Read(b)
	s.ended.Store(errors.Is(err, io.EOF))
	return n, err
}

func (p *Proxy) writeReadFailure(w http.ResponseWriter, r *http.Request, c call, err error) {
	p.cfg.Log.Warn("read", zap.String("operation", c.op.Name), zap.String("cause", egress.Cause(err)))
	if r.ContentLength != 0 && r.ProtoMajor == 1 {
		// Otherwise net/http would wait for the rest of the upload. Or, after stopReading, it would cancel
		// every request on the connection.
		w.Header().Set("Connection", "close")
	}
	detail := c.upstream.provider.describe() + " did not respond" + p.describeReadError(err)
	p.writeRefusal(w, r, &gate.Refusal{Code: gate.CodeProviderUnreachable, Detail: detail})
}

// describeReadError returns the end of a sentence that says that the provider did not respond.
func (p *Proxy) describeReadError(err error) string {
	_, isSocketError := errors.AsType[*net.OpError](err)
	netErr, isNetError := errors.AsType[net.Error](err)
	if isNetError && !isSocketError && netErr.Timeout() {
		return fmt.Sprintf(" within %s (proxy.call_limit)", p.cfg.CallLimit)
	}
	return ": " + egress.Cause(err) + egress.Advice(err)
}
