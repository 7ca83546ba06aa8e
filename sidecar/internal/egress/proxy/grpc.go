package proxy

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"net/http/httptrace"
	"net/url"
	"strconv"
	"strings"

	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/shared/text/safetext"
	"github.com/forgeyard/concurrency/sidecar/gate"
	"github.com/forgeyard/concurrency/sidecar/internal/egress"
	"github.com/forgeyard/concurrency/sidecar/internal/egress/proxy/http1"
)

// The headers and trailers of gRPC that the proxy reads and writes.
const (
	rpcStatus   = "Grpc-Status"
	rpcMessage  = "Grpc-Message"
	rpcDetails  = "Grpc-Status-Details-Bin"
	rpcAttempts = "Grpc-Previous-Rpc-Attempts"
	rpcType     = "application/grpc"
)

// The codes of gRPC that the proxy responds with. None of them is one that
// clients retry.
const (
	rpcAlreadyExists      = 6
	rpcFailedPrecondition = 9
)

// isGRPC reports whether a request is a gRPC call.
func isGRPC(r *http.Request) bool {
	kind, _, _ := strings.Cut(r.Header.Get("Content-Type"), ";")
	return r.ProtoMajor == 2 && (kind == rpcType || strings.HasPrefix(kind, rpcType+"+"))
}

// checkNotKeylessRetry rejects the retry of a call without a key, because the effect that it retries is not
// known.
func (c call) checkNotKeylessRetry(r *http.Request) *gate.Refusal {
	n := r.Header.Get(rpcAttempts)
	if n == "" || n == "0" || c.op.Safety == effect.Idempotent {
		return nil
	}
	detail := fmt.Sprintf("the client tries a call again (%s: %s) that has no idempotency-key: "+
		"find out at the provider what became of the first attempt", strings.ToLower(rpcAttempts), n)
	return &gate.Refusal{Code: gate.CodeEffectUnknown, Detail: detail}
}

// drainGRPCRetryBody reads the messages that a client sends again with its retry, for at most
// keyedGRPCReadTimeout. If the refusal comes before grpc-go has written them, it reports EOF in
// place of the status (grpc/grpc-go stream.go, retryLocked).
func (p *Proxy) drainGRPCRetryBody(w http.ResponseWriter, r *http.Request) {
	if isGRPC(r) && r.Header.Get(rpcAttempts) != "" {
		deadline := p.cfg.Clock.Now().Add(keyedGRPCReadTimeout)
		_ = http.NewResponseController(w).SetReadDeadline(deadline) // a closed connection needs none
		_, _ = io.CopyN(io.Discard, r.Body, drainLimit)             // the refusal follows in any case
	}
}

// setGRPCRefusal writes a refusal as a gRPC status. prefix is http.TrailerPrefix where
// the head of the response has left already.
func setGRPCRefusal(h http.Header, prefix string, why *gate.Refusal) {
	setGRPCStatus(h, prefix, rpcFailedPrecondition, safetext.Visible(why.Detail))
	h.Set(prefix+HeaderRefusal, string(why.Code))
	if why.Term.Cause != "" {
		h.Set(prefix+HeaderCause, why.Term.Cause)
	}
	if why.Effect != "" {
		h.Set(prefix+HeaderEffect, why.Effect)
	}
}

func setGRPCStatus(h http.Header, prefix string, code int, message string) {
	if prefix == "" {
		h.Set("Content-Type", rpcType)
	}
	h.Set(prefix+rpcStatus, strconv.Itoa(code))
	h.Set(prefix+rpcMessage, url.PathEscape(message)) // more than gRPC asks for, and decoded the same
}

// rejectedRPC is the reason of a call that failed. The number of its status follows.
const rejectedRPC = "refused by the provider with the gRPC status "

// classifyGRPCResponse returns what a whole response says. status is the gRPC status, and empty if a gateway
// answered. Rules for outcomes find the trailers among the headers.
func (s *mutation) classifyGRPCResponse(resp *http.Response, status string) effect.Attempt {
	attempt := s.call.attemptFromStatus(resp.StatusCode)
	if status != "" {
		attempt = effect.Attempt{Sent: effect.Answered, Status: grpcToHTTPStatus(status)}
	}
	state, _ := effect.Outcome(attempt)
	if status != "" && state == effect.Failed && !attempt.TurnedAway() {
		attempt.Verdict = effect.VerdictFailed
		attempt.Cause = rejectedRPC + status
	}
	if rules := s.call.outcomeRules(); len(rules) > 0 {
		header := resp.Header.Clone()
		maps.Copy(header, resp.Trailer)
		s.applyOutcomeRules(rules, resp.StatusCode, header, &attempt)
	}
	return attempt
}

// replayGRPCOutcome responds for an effect that had the same key. A call that failed gets its status again.
// The response to any other call was not kept, and no message can stand for it.
func replayGRPCOutcome(w http.ResponseWriter, e effect.Effect) {
	code := rpcAlreadyExists
	if e.State == effect.Failed {
		first, _ := strconv.Atoi(strings.TrimPrefix(e.Reason, rejectedRPC))
		code = cmp.Or(first, rpcFailedPrecondition)
	}
	detail := fmt.Sprintf("effect %s had this idempotency key: it has %s, and its response was not kept", e.ID, e.State)
	setGRPCStatus(w.Header(), "", code, detail)
	w.Header().Set(HeaderEffect, e.ID)
	w.Header().Set("Idempotent-Replayed", "true")
	w.WriteHeader(http.StatusOK)
}

// grpcToHTTPStatus chooses the status that implies the same outcome.
func grpcToHTTPStatus(code string) int {
	switch code {
	case "0":
		return http.StatusOK
	case "3", "11": // INVALID_ARGUMENT, OUT_OF_RANGE
		return http.StatusBadRequest
	case "5": // NOT_FOUND
		return http.StatusNotFound
	case "6", "10": // ALREADY_EXISTS, ABORTED
		return http.StatusConflict
	case "7": // PERMISSION_DENIED
		return http.StatusForbidden
	case "8": // RESOURCE_EXHAUSTED: a quota, or a disk that was full in the middle of the work
		return http.StatusInsufficientStorage
	case "9": // FAILED_PRECONDITION
		return http.StatusPreconditionFailed
	case "12": // UNIMPLEMENTED
		return http.StatusMethodNotAllowed
	case "14": // UNAVAILABLE
		return http.StatusServiceUnavailable
	case "16": // UNAUTHENTICATED
		return http.StatusUnauthorized
	case "4": // DEADLINE_EXCEEDED
		return http.StatusGatewayTimeout
	}
	return http.StatusInternalServerError // the work may be done, whichever side cancelled
}

// forwardGRPC streams the messages of one call in both directions. The status follows the last
// message, so the effect lasts as long as the response.
func (s *mutation) forwardGRPC(w http.ResponseWriter, req *http.Request) effect.Attempt {
	client, conn, err := s.call.upstream.dialGRPC(req.Context(), s.life.Permit, s.content.stream != nil)
	if err != nil {
		errors.As(err, &s.refused) // the hold may have been lost during the dial
		s.dialErr = err
		return effect.Attempt{Sent: effect.NotSent, Cause: egress.Cause(err)}
	}
	defer client.Close()
	s.guardConn(conn)
	req.Header.Set("Te", "trailers")
	trace := &httptrace.ClientTrace{
		// net/http calls this when it has encoded a field, before it writes any of the head.
		WroteHeaderField: func(string, []string) { conn.setStage(stageHeaders) },
		WroteHeaders:     func() { conn.setStage(stageBody) },
	}
	req = req.WithContext(httptrace.WithClientTrace(req.Context(), trace))
	resp, err := client.RoundTrip(req)
	if err != nil {
		var written int64
		written, s.refused = conn.abortAndCountWrites()
		if written == 0 && s.guard.WasCut() { // the hold has ended while the head waited
			s.refused = cmp.Or(s.refused, s.life.Permit.Check())
		}
		if written == 0 || isRefusedStream(err) {
			return effect.Attempt{Sent: effect.NotSent, Cause: describeAttemptError(req.Context(), err)}
		}
		return effect.Attempt{Sent: effect.Partly, Cause: describeAttemptError(req.Context(), err)}
	}
	defer resp.Body.Close()
	if err := http1.CheckStatus(resp.StatusCode); err != nil {
		return effect.Attempt{Sent: effect.Partly, Cause: err.Error()}
	}
	s.stopTimeout()
	s.begun = true
	return s.relayGRPCResponse(w, resp)
}

// relayGRPCResponse reads the response to its end, also if the caller has disconnected.
func (s *mutation) relayGRPCResponse(w http.ResponseWriter, resp *http.Response) effect.Attempt {
	h := w.Header()
	filterResponseHeaders(resp.Header)
	h.Set(HeaderEffect, s.life.Effect.ID)
	stopWatchingLoss := runAtEvent(s.life.Permit.OnLoss, func() { s.p.limitWriting(w) })
	defer stopWatchingLoss()
	defer s.life.EndAtRelease(s.ctx, s.toStream(func() {}))() // the release of its last lease waits for it
	status := resp.Header.Get(rpcStatus)
	isHeadOnly := status != "" // no trailers follow a head that has the status
	err := s.p.relayResponse(w, egress.IgnoreWriteErrors(flushWriter{w}), resp, describeGRPCHead(resp))
	if err != nil {
		s.writeInterruptedTrailers(h, err)
		return effect.Attempt{Sent: effect.Partly, Cause: egress.Cause(err)}
	}
	s.answeredGRPC = true
	s.conn.keepsSocket.Store(true)
	if why := s.life.Permit.Check(); why != nil && !isHeadOnly {
		h.Set(http.TrailerPrefix+HeaderOwnership, string(why.Code)) // the hold was lost while the provider worked
	}
	status = cmp.Or(status, resp.Trailer.Get(rpcStatus))
	if status == "" && resp.StatusCode == http.StatusOK {
		return effect.Attempt{Sent: effect.Partly, Cause: "the response ended without a status"}
	}
	return s.classifyGRPCResponse(resp, status)
}

// writeInterruptedTrailers reports to a caller with a partial response why the rest is missing.
func (s *mutation) writeInterruptedTrailers(h http.Header, err error) {
	cause := egress.Cause(err)
	if why := s.life.Permit.CheckRunning(); why != nil {
		cause = "it was cut with its hold"
		h.Set(http.TrailerPrefix+HeaderOwnership, string(why.Code))
	}
	setGRPCRefusal(h, http.TrailerPrefix, &gate.Refusal{
		Code:   gate.CodeOutcomeUnknown,
		Detail: "the response was interrupted (" + cause + "); check the service before you retry",
		Effect: s.life.Effect.ID,
	})
}

// dialGRPC opens a separate connection for one call, so that a reset affects no other call.
func (u *upstream) dialGRPC(ctx context.Context, permit *egress.Permit, isStreamed bool) (client *http.ClientConn, conn *fencedConn, err error) {
	t := u.newHTTP2Transport(func(ctx context.Context, _, addr string) (net.Conn, error) {
		_, raw, err := dialer{connect: u.dialer.connect}.dial(ctx, addr) // t does TLS
		if err != nil {
			return nil, err
		}
		conn = &fencedConn{Conn: raw, raw: raw, waitsInPlace: isStreamed}
		conn.bindPermit(permit)
		conn.setStage(stageHandshake)
		return conn, nil
	})
	client, err = t.NewClientConn(ctx, u.provider.URL.Scheme, u.address)
	if err != nil {
		return nil, nil, fmt.Errorf("connect to %s: %w", u.provider.Name, err)
	}
	return client, conn, nil
}

// newHTTP2Transport returns a transport without a fallback to HTTP/1.
func (u *upstream) newHTTP2Transport(connect DialFunc) *http.Transport {
	protocols := &http.Protocols{}
	protocols.SetHTTP2(u.provider.URL.Scheme == "https")
	protocols.SetUnencryptedHTTP2(u.provider.URL.Scheme == "http")
	t := &http.Transport{DisableCompression: true, Protocols: protocols}
	u.setDial(t, connect, alpnHTTP2)
	return t
}

func (u *upstream) newGRPCReadTransport() *http.Transport {
	t := u.newHTTP2Transport(u.readDialer.connect)
	t.IdleConnTimeout = maxIdleAge
	return t
}

// isRefusedStream reports whether the provider says that it did not begin a call (RFC 9113, section
// 8.7). The end of a connection may say the same, but net/http does not distinguish that from other
// errors.
func isRefusedStream(err error) bool {
	const refusedStream = 7
	var reset streamError
	return errors.As(err, &reset) && reset.Code == refusedStream
}

// streamError is the shape into which errors.As converts the unexported stream error of net/http.
type streamError struct {
	StreamID uint32
	Code     uint32
	Cause    error
}

func (e streamError) Error() string { return "stream reset" }
