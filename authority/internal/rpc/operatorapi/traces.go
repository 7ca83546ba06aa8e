package operatorapi

import (
	"context"

	"google.golang.org/grpc/status"

	"github.com/forgeyard/concurrency/authority/internal/access"
	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/tracing"
	"github.com/forgeyard/concurrency/shared/wire"
)

// tracedConcurrencyService gives the request for a reservation a span.
type tracedConcurrencyService struct {
	*ConcurrencyService
	tracer *tracing.Tracer
}

// CreateReservation implements the service.
func (s tracedConcurrencyService) CreateReservation(ctx context.Context, r *pb.CreateReservationRequest) (*pb.CreateReservationResponse, error) {
	if _, err := access.PersonOf(ctx); err != nil { // an unauthenticated caller must not create spans
		return s.ConcurrencyService.CreateReservation(ctx, r)
	}
	ctx, span := s.tracer.Serve(ctx, tracing.ReservationAcquire)
	made, err := s.ConcurrencyService.CreateReservation(ctx, r)
	span.End(func() tracing.Facts {
		return wire.ReservationFacts(r, made.GetReservation(), status.Code(err).String())
	})
	return made, err
}

// EnableTracing makes the server continue the traces of its callers. Call it before Serve.
func (s *Server) EnableTracing(t *tracing.Tracer) { s.http.Handler = t.Handler(s.http.Handler) }
