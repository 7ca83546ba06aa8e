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

// failures decides what callers of the people's port read of an error, and logs the rest.
type failures struct{ log *zap.Logger }

// status returns the status for the caller.
func (f failures) status(call string, err error) *status.Status {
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

// intercept is the edge of gRPC.
func (f failures) intercept(ctx context.Context, req any, info *grpc.UnaryServerInfo, next grpc.UnaryHandler) (any, error) {
	answer, err := next(ctx, req)
	if err != nil {
		return nil, f.status(info.FullMethod, err).Err()
	}
	return answer, nil
}

// problem is the edge of JSON. It answers what concerns the key as DESIGN 8 says.
func (f failures) problem(r *http.Request, err error) rest.Problem {
	if door.TooLarge(r) {
		limit := int64(maxBody)
		if carriesLetter(r) {
			limit = maxLetterBody
		}
		p := rest.ProblemOf(status.New(codes.InvalidArgument, door.TooLargeText(limit)))
		p.Status = http.StatusRequestEntityTooLarge
		return p.Because("too-large")
	}
	p := rest.ProblemOf(f.status(r.Method+" "+r.URL.Path, err))
	switch reason := lease.Reason(p.Reason); {
	case reason == keyMissing:
		return rest.KeyProblem(http.StatusBadRequest, p.Reason, p.Message)
	case reason == lease.KeyConflict && r.Context().Value(keyInContext{}) != nil:
		return rest.KeyProblem(http.StatusUnprocessableEntity, p.Reason, "the idempotency key was used for another request")
	}
	return p
}
