package wire

import (
	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/telemetry/tracing"
)

// KeyFacts returns what a span says of a response about an idempotency key; nil is no response.
func KeyFacts(operation string, a *pb.IdempotencyAnswer) tracing.Facts {
	f := tracing.Facts{Operation: sanitizeText(operation), Result: a.GetCode(), Reason: a.GetReason(), Attempt: a.GetRecord().GetAttempt()}
	if a == nil {
		return f.Unanswered()
	}
	return f
}

// ReservationFacts returns what a span says of a request for a reservation. code is the name of its
// gRPC status.
func ReservationFacts(r *pb.CreateReservationRequest, made *pb.Reservation, code string) tracing.Facts {
	f := tracing.Facts{Scope: sanitizeText(r.GetOn()), Reservation: made.GetId(), Result: made.GetState()}
	if made == nil {
		f.Reason = code
		return f.Unanswered()
	}
	return f
}
