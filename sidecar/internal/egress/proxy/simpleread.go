package proxy

import (
	"errors"
	"net/http"
	"os"
	"time"

	"github.com/forgeyard/concurrency/shared/clock"
)

// errSwitched is returned if a provider responds to a read with a protocol upgrade.
var errSwitched = errors.New("the provider switched to another protocol")

// isSimpleRead reports whether a read is the common kind: it has no body, and may be sent again.
func isSimpleRead(r *http.Request) bool {
	return (r.Method == http.MethodGet || r.Method == http.MethodHead) && r.ContentLength == 0 && !isGRPC(r)
}

// forwardSimpleRead runs on the goroutine of the caller's handler.
func (p *Proxy) forwardSimpleRead(w http.ResponseWriter, r *http.Request, c call) {
	req := c.newUpstreamRequest(r.Context(), r, c.disableCompressionIfInspected(passthroughHeaders(r.Header), r.URL.RawQuery))
	l, resp, err := c.upstream.roundTripRead(req)
	if err != nil {
		p.writeReadFailure(w, r, c, err)
		return
	}
	defer c.upstream.idleReads.put(l)
	defer resp.Body.Close()
	declareTrailers(w.Header(), resp.Trailer)
	p.copyResponseHeaders(w, r, c, resp)
	w.WriteHeader(resp.StatusCode)
	if resp.Body != http.NoBody && !l.client.Buffered() || len(resp.Trailer) > 0 { // a watch may be silent for long
		_ = http.NewResponseController(w).Flush() // the caller may have disconnected
	}
	if p.copyResponseBody(flushWriter{w}, w.Header(), resp) != nil {
		panic(http.ErrAbortHandler) // the caller must see that the response is not whole
	}
}

// roundTripRead sends a simple read. If an idle connection turns out to be closed, it sends the read again on a
// fresh one.
func (u *upstream) roundTripRead(req *http.Request) (*pooledConn, *http.Response, error) {
	if l := u.idleReads.takeIdle(); l != nil {
		resp, err := u.roundTripWithTimeout(l, req)
		if err == nil || l.client.ReceivedAnyByte() || req.Context().Err() != nil || errors.Is(err, os.ErrDeadlineExceeded) {
			return l, resp, err
		}
	}
	conn, raw, err := u.readDialer.dial(req.Context(), u.address)
	if err != nil {
		return nil, nil, err
	}
	l := &pooledConn{client: u.client.NewConn(conn, raw)}
	resp, err := u.roundTripWithTimeout(l, req)
	return l, resp, err
}

// roundTripWithTimeout makes one attempt. The timeout ends when the response begins.
func (u *upstream) roundTripWithTimeout(l *pooledConn, req *http.Request) (*http.Response, error) {
	late := false
	stop := clock.Repeat(u.client.Clock, u.readTimeout, func() time.Duration {
		late = true
		l.client.Abort()
		return 0
	})
	resp, err := l.client.RoundTrip(req, nil)
	switch stop(); {
	case err != nil && late:
		return nil, os.ErrDeadlineExceeded
	case err == nil && resp.StatusCode == http.StatusSwitchingProtocols:
		resp.Body.Close()
		return nil, errSwitched
	}
	return resp, err
}

// declareTrailers names the trailers that a response will have.
func declareTrailers(h, trailers http.Header) {
	for name := range trailers {
		if !isReservedHeader(name) {
			h.Add("Trailer", name)
		}
	}
}
