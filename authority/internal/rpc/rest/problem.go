package rest

import (
	"cmp"
	"encoding/json"
	"math"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/grpc-ecosystem/grpc-gateway/v2/runtime"
	"google.golang.org/genproto/googleapis/rpc/code"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/durationpb"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/text/safetext"
)

// Problem is an error as the API writes it.
type Problem struct {
	Status  int
	Reason  string // one word for programs
	Message string

	code       any // a gRPC code as a number, or the reason
	details    []json.RawMessage
	retryAfter time.Duration
}

// ProblemOf converts a gRPC status. The reason is that of the answer in its details, or the name of
// its code.
func ProblemOf(st *status.Status) Problem {
	p := Problem{
		Status:  runtime.HTTPStatusFromCode(st.Code()),
		Message: st.Message(),
		code:    int(st.Code()),
		Reason:  strings.ReplaceAll(strings.ToLower(code.Code(st.Code()).String()), "_", "-"),
	}
	for _, detail := range st.Proto().GetDetails() {
		if text, err := marshalOptions().Marshal(detail); err == nil { // it was encoded from a type of this program
			p.details = append(p.details, text)
		}
	}
	for _, detail := range st.Details() {
		switch d := detail.(type) {
		case *pb.Answer:
			p.Reason, p.retryAfter = cmp.Or(d.GetReason(), d.GetCode(), p.Reason), d.GetRetryAfter().AsDuration()
		case interface{ GetRetryDelay() *durationpb.Duration }: // google.rpc.RetryInfo
			p.retryAfter = d.GetRetryDelay().AsDuration()
		}
	}
	return p
}

// KeyProblem is an error that concerns the name of a command. Its code is its reason, as it has
// been since the first release.
func KeyProblem(status int, reason, message string) Problem {
	return Problem{Status: status, Reason: reason, Message: message, code: reason}
}

// WithReason returns the problem with another reason.
func (p Problem) WithReason(reason string) Problem {
	p.Reason = reason
	return p
}

// problemJSON has the members of RFC 9457, the reason, and the members of a gRPC status.
type problemJSON struct {
	Type    string            `json:"type"`
	Title   string            `json:"title"`
	Status  int               `json:"status"`
	Detail  string            `json:"detail"`
	Reason  string            `json:"reason"`
	Code    any               `json:"code"`
	Message string            `json:"message"`
	Details []json.RawMessage `json:"details"`
}

// Write sends the problem as the response.
func (p Problem) Write(w http.ResponseWriter) {
	message := safetext.Visible(p.Message)
	text, err := json.Marshal(problemJSON{
		Type:    "https://forgeyard.dev/problems/" + p.Reason,
		Title:   cmp.Or(http.StatusText(p.Status), p.Reason),
		Status:  p.Status,
		Detail:  message,
		Reason:  p.Reason,
		Code:    p.code,
		Message: message,
		Details: append([]json.RawMessage{}, p.details...),
	})
	if err != nil {
		panic("rest: encode problem: " + err.Error()) // texts, numbers and JSON always encode
	}
	switch p.Status {
	case http.StatusUnauthorized:
		w.Header().Set("WWW-Authenticate", `Bearer realm="forgeyard"`)
	case http.StatusTooManyRequests, http.StatusServiceUnavailable:
		w.Header().Set("Retry-After", strconv.Itoa(max(1, int(math.Ceil(p.retryAfter.Seconds())))))
	}
	w.Header().Set("Content-Type", "application/problem+json")
	w.WriteHeader(p.Status)
	_, _ = w.Write(append(safetext.JSON(text), '\n')) // a caller that is gone reads nothing
}
