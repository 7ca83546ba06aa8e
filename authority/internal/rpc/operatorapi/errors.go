package operatorapi

import (
	"context"
	"net/http"

	"go.uber.org/zap"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/forgeyard/concurrency/authority/internal/rpc"
	"github.com/forgeyard/concurrency/authority/internal/rpc/rest"
	"github.com/forgeyard/concurrency/shared/door"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/plaintext"
)

// errorReporter decides what callers see of an error, and logs the rest.
type errorReporter struct{ log *zap.Logger }

// toPublicStatus logs server errors, and hides the text of internal ones.
func (f errorReporter) toPublicStatus(call string, err error) *status.Status {
	st := status.Convert(err).Proto()
	switch code := codes.Code(st.GetCode()); code {
	case codes.Internal, codes.Unknown, codes.Unavailable, codes.DeadlineExceeded:
		f.log.Warn("a request failed", zap.String("call", call), zap.Stringer("code", code), zap.Error(rpc.Cause(err)))
		if code == codes.Internal {
			st.Message = "internal error: the log of the authority has the cause"
		}
	default:
	}
	st.Message = plaintext.Visible(st.GetMessage())
	return status.FromProto(st)
}

// interceptUnary passes the error of every gRPC call through toPublicStatus.
func (f errorReporter) interceptUnary(ctx context.Context, req any, info *grpc.UnaryServerInfo, next grpc.UnaryHandler) (any, error) {
	answer, err := next(ctx, req)
	if err != nil {
		return nil, f.toPublicStatus(info.FullMethod, err).Err()
	}
	return answer, nil
}

// toProblem is the JSON counterpart of interceptUnary. Errors about the idempotency key follow
// DESIGN 8.
func (f errorReporter) toProblem(r *http.Request, err error) rest.Problem {
	if door.TooLarge(r) {
		limit := int64(maxBody)
		if isSiteMessageRequest(r) {
			limit = maxSiteMessageBody
		}
		p := rest.ProblemOf(status.New(codes.InvalidArgument, door.TooLargeText(limit)))
		p.Status = http.StatusRequestEntityTooLarge
		return p.WithReason("too-large")
	}
	p := rest.ProblemOf(f.toPublicStatus(r.Method+" "+r.URL.Path, err))
	switch reason := lease.Reason(p.Reason); {
	case reason == reasonKeyMissing:
		return rest.KeyProblem(http.StatusBadRequest, p.Reason, p.Message)
	case reason == lease.KeyConflict && r.Context().Value(keyInContext{}) != nil:
		return rest.KeyProblem(http.StatusUnprocessableEntity, p.Reason, "the idempotency key was used for another request")
	}
	return p
}
