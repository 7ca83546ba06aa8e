package grpcguard

import (
	"context"
	"errors"
	"io"
	"net/http"
	"slices"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	"github.com/forgeyard/concurrency/shared/guard"
)

// Interceptor checks the calls of a server. Guard is needed.
type Interceptor struct {
	Guard  *guard.Guard
	Reads  []string      // full names of methods that change nothing, as in "/plans.Plans/Get"
	Report func(error)   // is called with every conflict; may be nil
	Checks []guard.Check // for example that of a signed.Verifier
}

// Unary is for grpc.ChainUnaryInterceptor.
func (i *Interceptor) Unary(ctx context.Context, req any, info *grpc.UnaryServerInfo, handler grpc.UnaryHandler) (any, error) {
	if slices.Contains(i.Reads, info.FullMethod) {
		return handler(ctx, req)
	}
	held, leave, err := i.admitCall(ctx)
	if err != nil {
		return nil, err
	}
	defer leave()
	return handler(held, req)
}

// Stream is for grpc.ChainStreamInterceptor.
func (i *Interceptor) Stream(srv any, ss grpc.ServerStream, info *grpc.StreamServerInfo, handler grpc.StreamHandler) error {
	if slices.Contains(i.Reads, info.FullMethod) {
		return handler(srv, ss)
	}
	f := &fencedStream{ServerStream: ss, admit: i.admitCall}
	defer f.releaseSlots()
	if err := handler(srv, f); err != nil {
		return err
	}
	return f.refused // a handler that took a refusal for the end has not succeeded
}

// admitCall holds the slots that the call is under, as Guard.HoldTokens does.
func (i *Interceptor) admitCall(ctx context.Context) (held context.Context, leave func(), err error) {
	tokens, err := guard.ReadTokens(incomingMetadataToHeader(ctx), i.Checks...)
	if err == nil {
		held, leave, err = i.Guard.HoldTokens(ctx, tokens)
	}
	if err == nil {
		return held, leave, nil
	}
	if errors.Is(err, guard.ErrConflict) && i.Report != nil {
		i.Report(err)
	}
	return nil, nil, toStatus(err)
}

func incomingMetadataToHeader(ctx context.Context) http.Header {
	md, _ := metadata.FromIncomingContext(ctx)
	h := http.Header{}
	for name, values := range md {
		h[http.CanonicalHeaderKey(name)] = values
	}
	return h
}

// Outgoing is ctx for calls of a client under a lease.
func Outgoing(ctx context.Context, keys []guard.Key, m guard.Mark) context.Context {
	h := http.Header{}
	guard.SetHeader(h, keys, m)
	for name, values := range h {
		ctx = metadata.AppendToOutgoingContext(ctx, name, values[0])
	}
	return ctx
}

// fencedStream holds the slots while its handler works on a message.
type fencedStream struct {
	grpc.ServerStream
	admit   func(context.Context) (context.Context, func(), error)
	leave   func()
	refused error
}

func (f *fencedStream) RecvMsg(m any) error {
	f.releaseSlots()
	if f.refused != nil {
		return f.refused
	}
	received := f.ServerStream.RecvMsg(m)
	if received != nil && received != io.EOF {
		return received
	}
	_, f.leave, f.refused = f.admit(f.Context())
	if f.refused != nil {
		return f.refused
	}
	return received
}

func (f *fencedStream) releaseSlots() {
	if f.leave != nil {
		f.leave()
		f.leave = nil
	}
}
