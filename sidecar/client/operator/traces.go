package operator

import (
	"context"

	"google.golang.org/grpc"
	"google.golang.org/grpc/status"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/telemetry/tracing"
	"github.com/forgeyard/concurrency/shared/transport/wire"
)

// traceReservationCall is a grpc.UnaryClientInterceptor that gives the request for a reservation a span.
func traceReservationCall(ctx context.Context, method string, in, out any, conn *grpc.ClientConn, invoke grpc.UnaryInvoker, opts ...grpc.CallOption) error {
	request, reserves := in.(*pb.CreateReservationRequest)
	if !reserves {
		return invoke(ctx, method, in, out, conn, opts...)
	}
	ctx, span := tracing.Of(ctx).Call(ctx, tracing.ReservationAcquire)
	err := tracing.Propagate(ctx, method, in, out, conn, invoke, opts...)
	span.End(func() tracing.Facts {
		response, _ := out.(*pb.CreateReservationResponse)
		return wire.ReservationFacts(request, response.GetReservation(), status.Code(err).String())
	})
	return err
}
