package proxy

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/transport/lookup"
	"github.com/forgeyard/concurrency/sidecar/gate"
	"github.com/forgeyard/concurrency/sidecar/internal/egress"
	"github.com/forgeyard/concurrency/sidecar/internal/egress/proxy/errorform"
	"github.com/forgeyard/concurrency/sidecar/internal/egress/proxy/http1"
	"github.com/forgeyard/concurrency/sidecar/ownership"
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
	read := egress.Call{Gate: p.cfg.Gate, Hold: c.key} // it changes nothing, so no other lease is concerned
	permit, refused := read.Admit()
	if refused.MayWait() {
		waiting := p.newWaitingRequest(read)
		permit, refused = p.readmitRequest(r, &waiting, refused)
	}
	if refused != nil {
		p.rejectRequest(w, r, c, refused)
		return
	}
	defer permit.Done()
	untilCut, cancel := context.WithCancel(r.Context())
	defer cancel()
	lease := permit.Leases()[0]
	ofJob := p.newJobCall(r, c)
	mayOutlast := func() bool { return lease.IsInGrace() && ofJob.IsHeldThroughOutage() }
	stopWatchingCut := egress.CutWithHold(p.cfg.Gate, p.cfg.Clock, lease, mayOutlast, cancel)
	defer stopWatchingCut()
	if r.ContentLength != 0 {
		stopWatchingUpload := runAtEvent(permit.OnCut, func() { stopReading(w) })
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
	l, resp, err := c.upstream.roundTripRead(c.key, req, w)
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
	transport, done := c.borrowTransport(r, c.upstream.newGRPCReadTransport)
	defer done()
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

// errSwitched is returned if a provider responds to a read with a protocol upgrade.
var errSwitched = errors.New("the provider switched to another protocol")

// canResend reports whether a request has a safe method (RFC 9110 section 9.2.1) and no body.
func canResend(req *http.Request) bool {
	switch req.Method {
	case http.MethodGet, http.MethodHead, http.MethodOptions, http.MethodTrace:
		return req.ContentLength == 0
	}
	return false
}

// roundTripRead sends a read. If an idle connection turns out to be closed, and canResend allows it, it
// sends the read again on a fresh one. caller may be nil if req has no body.
func (u *upstream) roundTripRead(hold ownership.Key, req *http.Request, caller http.ResponseWriter) (*pooledConn, *http.Response, error) {
	idle := u.idle.takeIdle(hold)
	if idle != nil {
		resp, err := u.roundTripWithTimeout(idle, req, caller)
		if err == nil || !canResend(req) || !wasClosedWhileIdle(idle, req, err) {
			return idle, resp, err
		}
	}
	conn, raw, err := u.readDialer.dial(req.Context(), u.address)
	if err != nil {
		return nil, nil, err
	}
	l := u.newPooledConn(hold, conn, raw)
	resp, err := u.roundTripWithTimeout(l, req, caller)
	return l, resp, err
}

// wasClosedWhileIdle reports whether an attempt has failed before any byte of a response, and neither by the
// end of its request nor by its timeout.
func wasClosedWhileIdle(l *pooledConn, req *http.Request, err error) bool {
	return !l.client.ReceivedAnyByte() && req.Context().Err() == nil && !errors.Is(err, os.ErrDeadlineExceeded)
}

// roundTripWithTimeout makes one attempt. The timeout also ends the wait for the caller's upload.
func (u *upstream) roundTripWithTimeout(l *pooledConn, req *http.Request, caller http.ResponseWriter) (*http.Response, error) {
	l.prepareRead()
	timedOut := false
	stopTimeout := clock.Repeat(u.client.Clock, u.readTimeout, func() time.Duration {
		timedOut = true
		l.client.Abort()
		if req.ContentLength != 0 {
			stopReading(caller)
		}
		return 0
	})
	resp, err := l.client.RoundTrip(req, nil)
	stopTimeout()
	switch {
	case timedOut:
		if err == nil {
			resp.Body.Close()
		}
		return nil, os.ErrDeadlineExceeded
	case err == nil && resp.StatusCode == http.StatusSwitchingProtocols:
		resp.Body.Close()
		return nil, errSwitched
	}
	return resp, err
}

const (
	maxResendableBody = 1 << 20
	streamWindow      = 1 << 20 // what the sidecar buffers for each watch of a caller that does not read
)

// needsPings reports whether the caller takes the sidecar for an API server. Other servers may close a
// connection that is pinged so often, as gRPC servers do.
func (c call) needsPings(r *http.Request) bool {
	if c.isFromController {
		return true
	}
	_, intercepted := interceptedConn(r)
	return intercepted && r.ProtoMajor == 2 && c.upstream.provider.Refusals == errorform.Kubernetes
}

// forwardPingedRead aborts the caller's response if the connection to the provider falls silent.
func (p *Proxy) forwardPingedRead(w http.ResponseWriter, r *http.Request, c call, req *http.Request) {
	transport, done := c.borrowTransport(r, func() *http.Transport { return c.upstream.newPingedTransport(p.cfg.Silence) })
	defer done()
	if err := setResendableBody(req, r); err != nil {
		p.writeRefusal(w, r, badRequest("read the body: "+err.Error()))
		return
	}
	resp, err := transport.RoundTrip(req)
	if err != nil {
		p.writeReadFailure(w, r, c, err)
		return
	}
	if err := checkReadStatus(resp.StatusCode); err != nil {
		resp.Body.Close()
		p.writeReadFailure(w, r, c, err)
		return
	}
	p.relayReadResponse(w, r, c, resp, http1.Head{})
}

func checkReadStatus(status int) error {
	if status == http.StatusSwitchingProtocols {
		return errSwitched
	}
	return http1.CheckStatus(status)
}

// setResendableBody buffers a small body, so that net/http can send the request again if the server did not
// begin it before a GOAWAY.
func setResendableBody(req, from *http.Request) error {
	req.ContentLength = from.ContentLength
	if from.ContentLength == 0 {
		return nil
	}
	if from.ContentLength < 0 || from.ContentLength > maxResendableBody {
		req.Body = io.NopCloser(from.Body)
		return nil
	}
	content, err := io.ReadAll(from.Body)
	if err != nil {
		return err
	}
	req.GetBody = func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(content)), nil }
	req.Body, err = req.GetBody()
	return err
}

// newPingedTransport falls back to HTTP/1.1, as client-go does. Then both have only TCP keepalive.
func (u *upstream) newPingedTransport(limits SilenceLimits) *http.Transport {
	t := &http.Transport{
		ForceAttemptHTTP2:     true,
		DisableCompression:    true,
		MaxIdleConnsPerHost:   maxIdle,
		IdleConnTimeout:       maxIdleAge,
		ResponseHeaderTimeout: u.readTimeout,
		DialContext:           limitDial(u.readDialer.connect),
		HTTP2: &http.HTTP2Config{
			SendPingTimeout:           cmp.Or(limits.PingAfter, defaultPingAfter),
			PingTimeout:               cmp.Or(limits.PingTimeout, defaultPingTimeout),
			MaxReceiveBufferPerStream: streamWindow,
		},
	}
	if u.tls != nil {
		t.DialTLSContext = limitDial(u.tls.wrapDial(u.readDialer.connect, alpnHTTP2, alpnHTTP1))
	}
	return t
}

// limitDial applies dialTimeout. net/http continues a dial after its request has ended.
func limitDial(dial DialFunc) DialFunc {
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		ctx, cancel := lookup.WithTimeout(ctx, dialTimeout)
		defer cancel()
		conn, err := dial(ctx, network, address)
		if err != nil && ctx.Err() != nil {
			return nil, &net.OpError{Op: "dial", Net: network, Err: ctx.Err()} // not the timeout of the response
		}
		return conn, err
	}
}
