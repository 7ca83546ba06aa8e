package proxy

import (
	"cmp"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"strconv"
	"strings"

	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/shared/plaintext"
	"github.com/forgeyard/concurrency/sidecar/gate"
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
	setGRPCStatus(h, prefix, rpcFailedPrecondition, plaintext.Visible(why.Detail))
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
