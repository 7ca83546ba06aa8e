package proxy

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptrace"

	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/sidecar/gate"
	"github.com/forgeyard/concurrency/sidecar/internal/egress"
	"github.com/forgeyard/concurrency/sidecar/internal/egress/proxy/http1"
)

// converse carries one gRPC call, messages both ways as they come. Its outcome
// stands behind the last message, so that it lasts as long as the answer.
func (s *send) converse(w http.ResponseWriter, req *http.Request) effect.Attempt {
	client, conn, err := s.call.upstream.open(req.Context(), s.life.Permit)
	if err != nil {
		errors.As(err, &s.refused) // it was lost while the connection was made
		return effect.Attempt{Sent: effect.NotSent, Cause: egress.Cause(err)}
	}
	defer client.Close()
	s.fence(conn)
	req.Header.Set("Te", "trailers")
	req = req.WithContext(httptrace.WithClientTrace(req.Context(), &httptrace.ClientTrace{
		WroteHeaderField: func(string, []string) { conn.at(heading) }, // they are encoded: nothing of them was written yet
		WroteHeaders:     func() { conn.at(running) },
	}))
	resp, err := client.RoundTrip(req)
	if err != nil {
		var written int64
		written, s.refused = conn.verdict()
		if written == 0 || untouched(err) {
			return effect.Attempt{Sent: effect.NotSent, Cause: cause(req.Context(), err)}
		}
		return effect.Attempt{Sent: effect.Partly, Cause: cause(req.Context(), err)}
	}
	defer resp.Body.Close()
	if err := http1.CheckStatus(resp.StatusCode); err != nil {
		return effect.Attempt{Sent: effect.Partly, Cause: err.Error()}
	}
	s.lasts()
	s.begun = true
	return s.relay(w, resp)
}

// relay passes the answer on, to its end also when the caller is gone.
func (s *send) relay(w http.ResponseWriter, resp *http.Response) effect.Attempt {
	h := w.Header()
	for name, values := range incoming(resp.Header) {
		h[name] = values
	}
	h.Set(HeaderEffect, s.life.Effect.ID)
	defer s.p.patient(w, s.life.Permit.Key())()
	status, alone := resp.Header.Get(rpcStatus), resp.Header.Get(rpcStatus) != ""
	w.WriteHeader(resp.StatusCode)
	if !alone { // else the head is the whole answer, and must arrive as one
		_ = http.NewResponseController(w).Flush() // the caller may have disconnected
	}
	if err := s.p.pass(egress.IgnoreWriteErrors(flusher{w}), h, resp); err != nil {
		s.broken(h, err)
		return effect.Attempt{Sent: effect.Partly, Cause: egress.Cause(err)}
	}
	s.conn.settled()
	if why := s.life.Permit.Check(); why != nil && !alone {
		h.Set(http.TrailerPrefix+HeaderOwnership, string(why.Code)) // it was lost while the provider worked
	}
	status = cmp.Or(status, resp.Trailer.Get(rpcStatus))
	if status == "" && resp.StatusCode == http.StatusOK {
		return effect.Attempt{Sent: effect.Partly, Cause: "the answer ended without a status"}
	}
	return s.judgeRPC(resp, status)
}

// broken reports to a caller with a partial answer why the rest is missing.
func (s *send) broken(h http.Header, err error) {
	cause := egress.Cause(err)
	if why := s.life.Permit.CheckRunning(); why != nil {
		cause = "it was cut with its hold"
		h.Set(http.TrailerPrefix+HeaderOwnership, string(why.Code))
	}
	refuseRPC(h, http.TrailerPrefix, &gate.Refusal{
		Code: gate.CodeOutcomeUnknown, Detail: "the answer broke off (" + cause + "); check the service before you retry", Effect: s.life.Effect.ID,
	})
}

// open makes a connection for one gRPC call: what ends it ends nothing else.
func (u *upstream) open(ctx context.Context, permit gate.Permit) (client *http.ClientConn, conn *fenced, err error) {
	t := u.http2()
	t.DialContext = func(ctx context.Context, _, addr string) (net.Conn, error) {
		_, raw, err := dialer{connect: u.dialer.connect}.dial(ctx, addr) // t does TLS
		if err != nil {
			return nil, err
		}
		conn = &fenced{Conn: raw, raw: raw}
		conn.begin(permit)
		conn.at(opening)
		return conn, nil
	}
	if client, err = t.NewClientConn(ctx, u.provider.URL.Scheme, u.address); err != nil {
		return nil, nil, fmt.Errorf("connect to %s: %w", u.provider.Name, err)
	}
	return client, conn, nil
}

// http2 is a transport that speaks nothing else.
func (u *upstream) http2() *http.Transport {
	protocols := &http.Protocols{}
	protocols.SetHTTP2(u.provider.URL.Scheme == "https")
	protocols.SetUnencryptedHTTP2(u.provider.URL.Scheme == "http")
	secure := u.provider.tls()
	secure.NextProtos = nil // by protocols
	return &http.Transport{DisableCompression: true, TLSClientConfig: secure, Protocols: protocols}
}

// readsOf is the transport for a read.
func (u *upstream) readsOf(r *http.Request) http.RoundTripper {
	if !isRPC(r) {
		return u.reads()
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.calls == nil {
		u.calls = u.http2()
		u.calls.DialContext = u.readDialer.connect
		u.calls.IdleConnTimeout = maxIdleAge
	}
	return unobserved{u.calls}
}

// untouched reports whether the provider says that it did not begin with a call
// (RFC 9113, section 8.7). The end of a connection may say the same; net/http
// does not tell it from others.
func untouched(err error) bool {
	const refusedStream = 7
	var reset streamError
	return errors.As(err, &reset) && reset.Code == refusedStream
}

// streamError is what net/http lets its own error be read as.
type streamError struct {
	StreamID uint32
	Code     uint32
	Cause    error
}

// Error implements error.
func (e streamError) Error() string { return "stream reset" }
