package saga

import (
	"context"
	"errors"
	"fmt"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/sidecar/client"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// Timing of calls to an authority.
const (
	firstPause  = 50 * time.Millisecond
	maxPause    = time.Second
	callTimeout = 3 * time.Second // then the call is retried
)

// transientError is an error that may end by itself: another holder has the scope, or there is no
// response.
type transientError struct{ error }

func (e *transientError) Unwrap() error { return e.error }

// isDefiniteResponse reports whether an authority has rejected the call, as opposed to not
// responding.
func isDefiniteResponse(err error) bool { return !errors.Is(err, client.ErrUnreachable) }

// retryTransient retries call with jitter while it returns a transientError. At the timeout it
// returns the last error.
func (p *part) retryTransient(ctx context.Context, call func(context.Context) error) error {
	var lastErr error
	pauses := clock.NewBackoff(firstPause, maxPause, 0.5)
	for {
		callCtx, cancel := context.WithTimeout(ctx, callTimeout)
		err := call(callCtx)
		cancel()
		transient, ok := errors.AsType[*transientError](err)
		if !ok {
			return err
		}
		if lastErr == nil || ctx.Err() == nil { // else the call was cancelled
			lastErr = transient.error
		}
		if clock.Wait(ctx, p.clock, pauses.NextBackOff()) != nil {
			return fmt.Errorf("%w: %w", context.Cause(ctx), lastErr)
		}
	}
}

// toClientError converts a gRPC or connection error to the errors of package client.
func toClientError(err error) error {
	if err == nil {
		return nil
	}
	s := status.Convert(err)
	switch s.Code() {
	case codes.Unavailable, codes.DeadlineExceeded, codes.Canceled, codes.Unknown, codes.ResourceExhausted:
		return &transientError{fmt.Errorf("%w: %s", client.ErrUnreachable, s.Message())}
	}
	for _, detail := range s.Details() {
		a, ok := detail.(*pb.Answer)
		if !ok {
			continue
		}
		refused := &client.RefusedError{Reason: a.GetReason(), Detail: a.GetDetail()}
		if lease.Reason(a.GetReason()) == lease.ReservationConflict {
			return &transientError{refused}
		}
		return refused
	}
	return &client.RefusedError{Reason: string(ownership.Refused), Detail: s.Message()}
}
