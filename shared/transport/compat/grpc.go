package compat

import (
	"context"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/lease"
)

// GRPCStatus lets gRPC send the error to the caller, with its reason for programs.
func (e *OutdatedError) GRPCStatus() *status.Status {
	st := status.New(codes.FailedPrecondition, e.Error())
	if detailed, err := st.WithDetails(&pb.Answer{Code: string(lease.Rejected), Reason: string(lease.UpgradeNeeded), Detail: e.Error()}); err == nil {
		return detailed
	}
	return st
}

// ServerOptions make a gRPC server refuse requests that it does not understand in full.
func ServerOptions(here Side) []grpc.ServerOption {
	return []grpc.ServerOption{
		grpc.ChainUnaryInterceptor(func(ctx context.Context, req any, _ *grpc.UnaryServerInfo, next grpc.UnaryHandler) (any, error) {
			if err := checkReceivedRequest(here, req); err != nil {
				return nil, err
			}
			return next(ctx, req)
		}),
		grpc.ChainStreamInterceptor(func(srv any, s grpc.ServerStream, _ *grpc.StreamServerInfo, next grpc.StreamHandler) error {
			return next(srv, &checkedStream{s, here})
		}),
	}
}

func checkReceivedRequest(here Side, req any) error {
	if m, ok := req.(proto.Message); ok {
		return Receive(here, m)
	}
	return nil
}

// checkedStream is the stream of a request.
type checkedStream struct {
	grpc.ServerStream
	here Side
}

func (c *checkedStream) RecvMsg(m any) error {
	if err := c.ServerStream.RecvMsg(m); err != nil {
		return err
	}
	return checkReceivedRequest(c.here, m)
}
