package localapi

import (
	"context"
	"errors"
	"fmt"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/protoadapt"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/idempotency"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/shared/text/safetext"
	"github.com/forgeyard/concurrency/shared/text/timetext"
	"github.com/forgeyard/concurrency/shared/transport/wire"
	"github.com/forgeyard/concurrency/sidecar/gate"
	"github.com/forgeyard/concurrency/sidecar/internal/egress/declared"
	"github.com/forgeyard/concurrency/sidecar/internal/once"
	"github.com/forgeyard/concurrency/sidecar/keeper"
	"github.com/forgeyard/concurrency/sidecar/node"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// inputError names the field, the value and what is allowed.
type inputError struct{ field, value, allowed string }

func (e *inputError) Error() string { return fmt.Sprintf("%s %q: %s", e.field, e.value, e.allowed) }

// refusedError carries the last event of a request that was not granted.
type refusedError struct{ event *pb.HoldEvent }

// Error implements error: a sentence with the holder and what to do.
func (e *refusedError) Error() string {
	ev := e.event
	text := ev.GetScope() + " was not acquired: " + ev.GetDetail()
	if ev.GetCause() == string(lease.ScopeBlocked) && ev.GetReason() == string(ownership.Blocked) {
		if len(ev.GetMore()) == 0 { // of several scopes, the event does not say which one is blocked
			return ev.GetScope() + " is " + ev.GetDetail() + ". " + lease.AdviseAtBlock(ev.GetScope())
		}
		return text + ". " + lease.AdviseAtBlock("")
	}
	busy := ev.GetReason() == string(ownership.Refused) || ev.GetReason() == string(ownership.WaitTimeout)
	if keep := wire.FromKeep(ev.GetHolder()); keep != nil && busy {
		return keep.Scope.String() + " is " + keep.DescribeKeep() + ". Wait for it (wait), or see `forgeyard explain " + keep.Scope.String() + "`"
	}
	if h := ev.GetHolder(); h != nil && busy {
		text = fmt.Sprintf("%s is held by %s:%s on node %s with epoch %d since %s",
			ev.GetScope(), h.GetHolder().GetKind(), h.GetHolder().GetId(), h.GetNode(), h.GetEpoch(), timetext.Format(h.GetSince().AsTime()))
		text += "; " + lease.DescribeLiveness(lease.State(h.GetState()), h.GetAlive())
		if h.GetShared() {
			text += "; its lease is shared, so it may be one of several holders"
		}
		if h.GetUntil() != nil {
			text += "; its lease is due to end at " + timetext.Format(h.GetUntil().AsTime())
		}
		text += ". Wait for it (wait), or see `forgeyard explain " + ev.GetScope() + "`"
	}
	return text
}

// toStatus translates domain errors, once.
func toStatus(err error) error {
	if err == nil {
		return nil
	}
	var refused *refusedError
	var blocked *gate.Refusal
	var malformed *node.MalformedError
	switch {
	case errors.As(err, new(*unknownAttemptError)):
		return statusWithEvent(codes.FailedPrecondition, err.Error(), &pb.HoldEvent{Reason: string(ownership.UnknownAttempt)})
	case errors.As(err, &refused):
		return statusWithEvent(codes.FailedPrecondition, err.Error(), refused.event)
	case errors.As(err, &blocked):
		return statusWithEvent(codes.FailedPrecondition, string(blocked.Code)+": "+blocked.Detail, refusalToEvent(blocked))
	case errors.As(err, &malformed) && malformed.Reason != ownership.NoReason:
		event := &pb.HoldEvent{Reason: string(malformed.Reason), Detail: malformed.Detail}
		return statusWithEvent(codes.FailedPrecondition, malformed.Detail, event)
	}
	return status.Error(grpcCode(err), safetext.Visible(err.Error()))
}

// statusWithEvent returns an error that carries event as a detail for programs.
func statusWithEvent(code codes.Code, text string, event *pb.HoldEvent) error {
	text = safetext.Visible(text)
	st, err := status.New(code, text).WithDetails(protoadapt.MessageV1Of(event))
	if err != nil {
		return status.Error(code, text)
	}
	return st.Err()
}

var errPathsDenied = errors.New("a path can hold a secret, so only the user of the sidecar and root may see it; ask as one of them")

func grpcCode(err error) codes.Code {
	switch {
	case errors.As(err, new(*node.CommandIDError)):
		return codes.AlreadyExists
	case errors.As(err, new(*inputError)), errors.As(err, new(*scope.InvalidError)), errors.Is(err, ownership.ErrKey):
		return codes.InvalidArgument
	case errors.As(err, new(*declared.InputError)), errors.As(err, new(*idempotency.InvalidError)):
		return codes.InvalidArgument
	case errors.As(err, new(*notAttemptOwnerError)), errors.Is(err, errPathsDenied):
		return codes.PermissionDenied
	case errors.Is(err, node.ErrNoHold), errors.Is(err, declared.ErrNoEffect), errors.Is(err, once.ErrNoAttempt):
		return codes.NotFound
	case errors.As(err, new(*unresolvedError)):
		return codes.FailedPrecondition
	case errors.As(err, new(*node.MalformedError)):
		return codes.InvalidArgument
	case errors.Is(err, keeper.ErrStopped), errors.Is(err, keeper.ErrUnreachable):
		return codes.Unavailable
	case errors.Is(err, errNoPeer):
		return codes.Unauthenticated
	case errors.Is(err, context.Canceled):
		return codes.Canceled
	case errors.Is(err, context.DeadlineExceeded):
		return codes.DeadlineExceeded
	case errors.Is(err, keeper.ErrSuccessNotStored):
		return codes.FailedPrecondition
	}
	return codes.Internal
}
