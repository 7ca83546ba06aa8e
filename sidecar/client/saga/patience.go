package saga

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/sidecar/client"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// Pacing of questions to an authority.
const (
	firstPause   = 50 * time.Millisecond
	longestPause = time.Second
	answerWithin = 3 * time.Second // then the question is repeated
)

// passingError is an error that may end by itself: another holder has the scope, or there is no
// answer.
type passingError struct{ error }

func (e *passingError) Unwrap() error { return e.error }

// answered reports whether an authority has refused, rather than said nothing.
func answered(err error) bool { return !errors.Is(err, client.ErrUnreachable) }

// patiently repeats ask with jitter while it returns a passingError. When the time is over it
// returns the last error.
func (p *part) patiently(ctx context.Context, ask func(context.Context) error) error {
	var said error
	for pause := firstPause; ; pause = min(2*pause, longestPause) {
		asking, cancel := context.WithTimeout(ctx, answerWithin)
		err := ask(asking)
		cancel()
		var passing *passingError
		if !errors.As(err, &passing) {
			return err
		}
		if said == nil || ctx.Err() == nil { // else the question was cut off
			said = passing.error
		}
		if clock.Wait(ctx, p.clock, pause/2+rand.N(pause)) != nil {
			return fmt.Errorf("%w: %w", context.Cause(ctx), said)
		}
	}
}

// translate turns what an authority or the connection said into the errors of
// package client.
func translate(err error) error {
	if err == nil {
		return nil
	}
	s := status.Convert(err)
	switch s.Code() {
	case codes.Unavailable, codes.DeadlineExceeded, codes.Canceled, codes.Unknown, codes.ResourceExhausted:
		return &passingError{fmt.Errorf("%w: %s", client.ErrUnreachable, s.Message())}
	}
	for _, detail := range s.Details() {
		a, ok := detail.(*pb.Answer)
		if !ok {
			continue
		}
		refused := &client.RefusedError{Reason: a.GetReason(), Detail: a.GetDetail()}
		if lease.Reason(a.GetReason()) == lease.ReservationConflict {
			return &passingError{refused}
		}
		return refused
	}
	return &client.RefusedError{Reason: string(ownership.Refused), Detail: s.Message()}
}
