package grpcguard_test

import (
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/emptypb"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/forgeyard/concurrency/shared/guard"
	"github.com/forgeyard/concurrency/shared/guard/grpcguard"
	"github.com/forgeyard/concurrency/shared/guard/guardtest"
	"github.com/forgeyard/concurrency/shared/scope"
)

// The methods of the service under test.
const (
	put    = "/plans.Plans/Put"
	upload = "/plans.Plans/Upload"
	get    = "/plans.Plans/Get"
	deaf   = "/plans.Plans/Deaf" // takes whatever happens for the end
)

// plans is a service whose calls name what it does; an upload does it at its end.
type plans struct {
	writes sync.Map
	last   atomic.Int64
	conn   *grpc.ClientConn
}

func (p *plans) do(name *wrapperspb.Int64Value) error {
	write, _ := p.writes.Load(name.GetValue())
	return write.(func() error)()
}

func (p *plans) unary(_ any, ctx context.Context, decode func(any) error, around grpc.UnaryServerInterceptor, method string) (any, error) {
	in := &wrapperspb.Int64Value{}
	if err := decode(in); err != nil {
		return nil, err
	}
	return around(ctx, in, &grpc.UnaryServerInfo{FullMethod: method}, func(context.Context, any) (any, error) { return &emptypb.Empty{}, p.do(in) })
}

func (p *plans) upload(_ any, s grpc.ServerStream) error {
	all := []*wrapperspb.Int64Value{}
	for {
		in := &wrapperspb.Int64Value{}
		err := s.RecvMsg(in)
		if err == io.EOF {
			break
		}
		if err != nil {
			return err
		}
		all = append(all, in)
	}
	for _, in := range all {
		if err := p.do(in); err != nil {
			return err
		}
	}
	return s.SendMsg(&emptypb.Empty{})
}

func (p *plans) deaf(_ any, s grpc.ServerStream) error {
	for s.RecvMsg(&wrapperspb.Int64Value{}) == nil {
	}
	return nil
}

func (p *plans) description() *grpc.ServiceDesc {
	method := func(name, full string) grpc.MethodDesc {
		return grpc.MethodDesc{
			MethodName: name,
			Handler: func(srv any, ctx context.Context, dec func(any) error, i grpc.UnaryServerInterceptor) (any, error) {
				return p.unary(srv, ctx, dec, i, full)
			},
		}
	}
	return &grpc.ServiceDesc{
		ServiceName: "plans.Plans",
		HandlerType: (*any)(nil),
		Methods:     []grpc.MethodDesc{method("Put", put), method("Get", get)},
		Streams:     []grpc.StreamDesc{{StreamName: "Upload", Handler: p.upload, ClientStreams: true}, {StreamName: "Deaf", Handler: p.deaf, ClientStreams: true}},
	}
}

// serve starts the service on a socket behind what i says at each call.
func serve(t *testing.T, i func() *grpcguard.Interceptor) *plans {
	t.Helper()
	p := &plans{}
	srv := grpc.NewServer(
		grpc.ChainUnaryInterceptor(func(ctx context.Context, req any, info *grpc.UnaryServerInfo, h grpc.UnaryHandler) (any, error) {
			return i().Unary(ctx, req, info, h)
		}),
		grpc.ChainStreamInterceptor(func(srv any, ss grpc.ServerStream, info *grpc.StreamServerInfo, h grpc.StreamHandler) error {
			return i().Stream(srv, ss, info, h)
		}))
	srv.RegisterService(p.description(), p)
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	go srv.Serve(ln)
	t.Cleanup(srv.Stop)
	p.conn, err = grpc.NewClient(ln.Addr().String(), grpc.WithTransportCredentials(insecure.NewCredentials()))
	require.NoError(t, err)
	t.Cleanup(func() { p.conn.Close() })
	return p
}

// call does write at the server by that method.
func (p *plans) call(ctx context.Context, method string, write func() error) error {
	id := wrapperspb.Int64(p.last.Add(1))
	p.writes.Store(id.GetValue(), write)
	if method != upload {
		return p.conn.Invoke(ctx, method, id, &emptypb.Empty{})
	}
	s, err := p.open(ctx, upload)
	if err != nil {
		return err
	}
	return errors.Join(ignoreEOF(s.SendMsg(id)), s.CloseSend(), s.RecvMsg(&emptypb.Empty{}))
}

func (p *plans) open(ctx context.Context, method string) (grpc.ClientStream, error) {
	return p.conn.NewStream(ctx, &grpc.StreamDesc{ClientStreams: true}, method)
}

// ignoreEOF: a stream that the server ended says why when it is read.
func ignoreEOF(err error) error {
	if err == io.EOF {
		return nil
	}
	return err
}

func TestConformance(t *testing.T) {
	t.Parallel()
	for _, method := range []string{put, upload} {
		t.Run(method, func(t *testing.T) {
			t.Parallel()
			guardtest.Run(t, func(t *testing.T) guardtest.Subject { return subject(t, method) })
		})
	}
}

func subject(t *testing.T, method string) guardtest.Subject {
	path := filepath.Join(t.TempDir(), "marks.db")
	f, err := guard.Open(path)
	require.NoError(t, err)
	t.Cleanup(func() { f.Close() })
	var conflicts atomic.Int64
	authority := guardtest.NewAuthority(t)
	i := &grpcguard.Interceptor{Guard: guard.New(f), Report: func(error) { conflicts.Add(1) }, Checks: []guard.Check{authority.Check}}
	p := serve(t, func() *grpcguard.Interceptor { return i })
	return guardtest.Subject{
		Write: func(ctx context.Context, keys []guard.Key, m guard.Mark, write func() error) error {
			ctx = metadata.AppendToOutgoingContext(grpcguard.Outgoing(ctx, keys, m), guard.HeaderSignature, authority.SignToken(keys, m))
			return grpcguard.Refusal(p.call(ctx, method, write))
		},
		Restart: func() {
			require.NoError(t, f.Close())
			f, err = guard.Open(path)
			require.NoError(t, err)
			i.Guard = guard.New(f)
		},
		Reported:  func() int { return int(conflicts.Load()) },
		Authority: authority,
	}
}

func prod(t *testing.T) []guard.Key {
	t.Helper()
	s, err := scope.Parse("acme/environment:prod")
	require.NoError(t, err)
	return []guard.Key{{Scope: s}}
}

func nop() error { return nil }

// failing marks cannot be read.
type failing struct{ *guard.Memory }

func (failing) Load(guard.Key) (guard.Mark, error) { return guard.Mark{}, errors.New("disk is gone") }

func TestEachRefusalHasItsStatus(t *testing.T) {
	t.Parallel()
	i := &grpcguard.Interceptor{Guard: guard.New(guard.NewMemory()), Reads: []string{get}}
	p := serve(t, func() *grpcguard.Interceptor { return i })
	under := func(lease string) context.Context {
		return grpcguard.Outgoing(t.Context(), prod(t), guard.Mark{Epoch: 1, Lease: lease})
	}
	with := func(pairs ...string) context.Context { return metadata.AppendToOutgoingContext(t.Context(), pairs...) }
	require.NoError(t, p.call(grpcguard.Outgoing(t.Context(), prod(t), guard.Mark{Epoch: 2, Lease: "B"}), put, nop))
	require.NoError(t, p.call(t.Context(), get, nop), "reading needs no token")
	for _, method := range []string{put, upload} {
		for _, c := range []struct {
			ctx  context.Context
			code codes.Code
			is   error
		}{
			{under("A"), codes.FailedPrecondition, guard.ErrStale},
			{t.Context(), codes.FailedPrecondition, guard.ErrNoToken},
			{with("fencing-token", "x"), codes.InvalidArgument, guard.ErrMalformed},
			{with("fencing-token", "3", "fencing-token", "4"), codes.InvalidArgument, guard.ErrMalformed},
		} {
			err := p.call(c.ctx, method, func() error { t.Error("written"); return nil })
			require.Equal(t, c.code, status.Code(err), "%v", err)
			require.ErrorIs(t, grpcguard.Refusal(err), c.is)
		}
	}
	i.Checks = []guard.Check{func(_ http.Header, _ []guard.Key, _ guard.Mark) error { return errors.New("not signed") }}
	err := p.call(under("A"), put, nop)
	require.Equal(t, codes.PermissionDenied, status.Code(err))
	require.ErrorIs(t, grpcguard.Refusal(err), guard.ErrUntrusted)
	i.Checks, i.Guard = nil, guard.New(failing{guard.NewMemory()})
	require.Equal(t, codes.Internal, status.Code(p.call(under("A"), put, nop)), "UNAVAILABLE would be repeated")
	require.NoError(t, grpcguard.Refusal(nil))
}

// TestAnIdleStreamBlocksNobodyAndIsRefusedLater: a holder is paused in the middle
// of an upload; what it had sent is never written.
func TestAnIdleStreamBlocksNobodyAndIsRefusedLater(t *testing.T) {
	t.Parallel()
	i := &grpcguard.Interceptor{Guard: guard.New(guard.NewMemory())}
	p := serve(t, func() *grpcguard.Interceptor { return i })
	idle, err := p.open(grpcguard.Outgoing(t.Context(), prod(t), guard.Mark{Epoch: 7, Lease: "A"}), upload)
	require.NoError(t, err)
	p.writes.Store(int64(-1), func() error { t.Error("written"); return nil })
	require.NoError(t, idle.SendMsg(wrapperspb.Int64(-1)))
	require.NoError(t, p.call(grpcguard.Outgoing(t.Context(), prod(t), guard.Mark{Epoch: 9, Lease: "B"}), put, nop))
	require.NoError(t, idle.CloseSend())
	err = idle.RecvMsg(&emptypb.Empty{})
	require.ErrorIs(t, grpcguard.Refusal(err), guard.ErrStale)
}

// TestARefusalIsTheEndWhateverTheHandlerMakesOfIt: its client must not hear of success.
func TestARefusalIsTheEndWhateverTheHandlerMakesOfIt(t *testing.T) {
	t.Parallel()
	i := &grpcguard.Interceptor{Guard: guard.New(guard.NewMemory())}
	p := serve(t, func() *grpcguard.Interceptor { return i })
	require.NoError(t, p.call(grpcguard.Outgoing(t.Context(), prod(t), guard.Mark{Epoch: 9, Lease: "B"}), put, nop))
	s, err := p.open(grpcguard.Outgoing(t.Context(), prod(t), guard.Mark{Epoch: 7, Lease: "A"}), deaf)
	require.NoError(t, err)
	require.NoError(t, s.CloseSend())
	require.ErrorIs(t, grpcguard.Refusal(s.RecvMsg(&emptypb.Empty{})), guard.ErrStale)
}
