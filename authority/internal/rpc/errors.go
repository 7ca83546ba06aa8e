package rpc

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/forgeyard/concurrency/authority/internal/auth/access"
	"github.com/forgeyard/concurrency/authority/internal/auth/join"
	"github.com/forgeyard/concurrency/authority/internal/coordinator"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/input"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/nodes"
	"github.com/forgeyard/concurrency/authority/internal/engine"
	"github.com/forgeyard/concurrency/authority/internal/engine/domaincache"
	"github.com/forgeyard/concurrency/authority/store"
	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/domain"
	"github.com/forgeyard/concurrency/shared/text/timetext"
	"github.com/forgeyard/concurrency/shared/transport/wire"
)

// ToStatus is the one place that translates the errors of the use cases to gRPC statuses.
func ToStatus(err error) error {
	if err == nil {
		return nil
	}
	if no, ok := errors.AsType[*domain.RefusedError](err); ok {
		a := lease.Answer{Code: lease.Rejected, Reason: lease.Reason(no.Reason), Detail: no.Detail, Site: no.Site}
		return Refusal("", a, wire.ToAnswer(a, false, time.Time{}))
	}
	st := status.New(grpcCodeOf(err), coordinator.PublicErrorText(err))
	return &statusError{addFieldViolation(st, err), err}
}

// addFieldViolation says which field is wrong, so that a client can name it as its user knows it.
func addFieldViolation(st *status.Status, err error) *status.Status {
	wrong, ok := errors.AsType[*input.Error](err)
	if !ok {
		return st
	}
	violation := &errdetails.BadRequest_FieldViolation{Field: wrong.FieldName(), Description: wrong.WithoutField()}
	detailed, err := st.WithDetails(&errdetails.BadRequest{FieldViolations: []*errdetails.BadRequest_FieldViolation{violation}})
	if err != nil {
		return st
	}
	return detailed
}

// statusError is a status for the caller, and its cause for the log.
type statusError struct {
	status *status.Status
	cause  error
}

// Error implements error.
func (e *statusError) Error() string { return e.status.String() }

// GRPCStatus gives gRPC the status.
func (e *statusError) GRPCStatus() *status.Status { return e.status }

// Cause returns the error that ToStatus has hidden from the caller, for the log. It returns any
// other error unchanged.
func Cause(err error) error {
	if e, ok := errors.AsType[*statusError](err); ok {
		return e.cause
	}
	return err
}

func grpcCodeOf(err error) codes.Code {
	for _, known := range []struct {
		err  error
		code codes.Code
	}{
		{access.ErrUnauthenticated, codes.Unauthenticated},
		{access.ErrDenied, codes.PermissionDenied},
		{coordinator.ErrNotFound, codes.NotFound},
		{nodes.ErrNoIssuer, codes.Unimplemented},
		{store.ErrTokenRefused, codes.PermissionDenied},
		{nodes.ErrNodeRevoked, codes.PermissionDenied},
		{nodes.ErrNameTaken, codes.AlreadyExists},
		{nodes.ErrCertificateExpired, codes.PermissionDenied},
		{join.ErrKeysUnavailable, codes.Unavailable},
		{engine.ErrOverloaded, codes.ResourceExhausted},
		{engine.ErrClosed, codes.Unavailable},
		{store.ErrUnavailable, codes.Unavailable},
		{store.ErrConflict, codes.Unavailable},
		{store.ErrBehind, codes.Unavailable},
		{engine.ErrDataLoss, codes.Unavailable},
		{domaincache.ErrWaits, codes.Unavailable},
		{domaincache.ErrOutdated, codes.Unavailable},
		{store.ErrOutcomeUnknown, codes.Unknown},
		{context.Canceled, codes.Canceled},
		{context.DeadlineExceeded, codes.DeadlineExceeded},
	} {
		if errors.Is(err, known.err) {
			return known.code
		}
	}
	if _, ok := errors.AsType[*join.RefusedError](err); ok {
		return codes.PermissionDenied
	}
	if input.IsError(err) {
		return codes.InvalidArgument
	}
	return codes.Internal
}

// Refusal returns the status of an operator's command that a rule rejected, with the answer in its
// details.
func Refusal(scope string, a lease.Answer, answer *pb.Answer) error {
	code := codes.FailedPrecondition
	switch {
	case lease.Reasons()[a.Reason].IsConflict:
		code = codes.Aborted // 409 in JSON
	case a.Reason == lease.InvalidRequest:
		code = codes.InvalidArgument
	}
	text := formatRefusal(scope, a)
	st, err := status.New(code, text).WithDetails(answer)
	if err != nil {
		return status.Error(code, text)
	}
	return st.Err()
}

// formatRefusal names what was refused, the reason and the holder. It leaves out what the answer
// does not have: a busy scope has no reason, and an operator holds a scope without a node.
func formatRefusal(scope string, a lease.Answer) string {
	parts := []string{scope, cmp.Or(string(a.Reason), string(a.Code)), a.Detail}
	text := strings.Join(slices.DeleteFunc(parts, func(part string) bool { return part == "" }), ": ")
	h := a.Holder
	if h == nil {
		return text
	}
	text += "; held by " + h.Holder.String()
	if h.Node != "" {
		text += " on node " + h.Node
	}
	return fmt.Sprintf("%s with epoch %d since %s", text, h.Epoch, timetext.Format(h.Since.UTC()))
}
