package client

import (
	"context"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/ability"
)

// requireSupportedSidecar makes a sidecar before 0.5 refuse r, with the reason upgrade-needed. A sidecar
// refuses a field that it does not know, so the check costs no call.
//
// Peer 0.7: it has added no field that a sidecar of 0.5 or 0.6 refuses, so those pass too. To tell them by
// their abilities would cost each run a call that lists all holds.
func requireSupportedSidecar(r *pb.HoldRequest) {
	r.Options = &pb.RequestOptions{}
}

// refuseFirstRelease sends no request to the one sidecar that would ignore unknown fields. That sidecar
// speaks only gRPC, and announces no abilities. Neither does a fake, but it names no software.
func refuseFirstRelease(
	ctx context.Context, desc *grpc.StreamDesc, conn *grpc.ClientConn, method string, open grpc.Streamer, opts ...grpc.CallOption,
) (grpc.ClientStream, error) {
	if method != pb.LocalService_Hold_FullMethodName {
		return open(ctx, desc, conn, method, opts...)
	}
	sidecar, err := pb.NewLocalServiceClient(conn).Status(ctx, &pb.StatusRequest{})
	if err != nil && status.Code(err) != codes.Unimplemented {
		return nil, err
	}
	if sidecar.GetSoftware() != "" && len(sidecar.GetAbilities()) == 0 {
		return nil, &ability.OutdatedError{Side: ability.Sidecar, Unknown: "the requests of this client"}
	}
	return open(ctx, desc, conn, method, opts...)
}
