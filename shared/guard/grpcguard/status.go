package grpcguard

import (
	"context"
	"errors"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/forgeyard/concurrency/shared/guard"
)

// errorDomain marks our reasons among those of others.
const errorDomain = "guard.forgeyard"

// toStatus never says UNAVAILABLE, whatever failed: clients retry that.
func toStatus(err error) error {
	code := codes.Internal
	switch {
	case errors.Is(err, guard.ErrMalformed):
		code = codes.InvalidArgument
	case errors.Is(err, guard.ErrUntrusted):
		code = codes.PermissionDenied
	case guard.Code(err) != "":
		code = codes.FailedPrecondition
	case errors.Is(err, context.Canceled), errors.Is(err, context.DeadlineExceeded):
		return status.FromContextError(err).Err()
	}
	s := status.New(code, err.Error())
	if reason := guard.Code(err); reason != "" {
		if detailed, err := s.WithDetails(&errdetails.ErrorInfo{Reason: reason, Domain: errorDomain}); err == nil {
			s = detailed
		}
	}
	return s.Err()
}

// Refusal makes a guard's refusal, as a client gets it, one that errors.Is
// finds. Other errors, and nil, come back as they are.
func Refusal(err error) error {
	for _, d := range status.Convert(err).Details() {
		if info, ok := d.(*errdetails.ErrorInfo); ok && info.GetDomain() == errorDomain {
			return guard.Refused(info.GetReason(), status.Convert(err).Message())
		}
	}
	return err
}
