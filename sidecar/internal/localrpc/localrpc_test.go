package localrpc_test

import (
	"bytes"
	"context"
	"io"
	"net"
	"net/http"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	pb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/forgeyard/concurrency/sidecar/internal/localrpc"
)

// service does what the name in a request says, and reports each call when it ends.
type service struct {
	pb.UnimplementedHealthServer
	ended chan string
}

func (s service) Check(_ context.Context, r *pb.HealthCheckRequest) (*pb.HealthCheckResponse, error) {
	if r.GetService() == "unknown" {
		return nil, status.Error(codes.NotFound, "no such thing")
	}
	s.ended <- r.GetService()
	return &pb.HealthCheckResponse{Status: pb.HealthCheckResponse_SERVING}, nil
}

// Watch sends as many messages as the name says, and then waits for its caller to leave.
func (s service) Watch(r *pb.HealthCheckRequest, stream pb.Health_WatchServer) error {
	messages, _ := strconv.Atoi(r.GetService())
	for n := range messages {
		if err := stream.Send(&pb.HealthCheckResponse{Status: pb.HealthCheckResponse_ServingStatus(n + 1)}); err != nil {
			return err
		}
	}
	s.ended <- "sent"
	<-stream.Context().Done()
	s.ended <- "left"
	return nil
}

const limit = 1 << 16

func newServer(s service) *localrpc.Server {
	server := &localrpc.Server{
		MaxRequest: limit,
		Check:      func(proto.Message) error { return nil },
		Context:    func(ctx context.Context, _, _ string) context.Context { return ctx },
	}
	pb.RegisterHealthServer(server, s)
	return server
}

type ends struct {
	service
	pb.HealthClient
	client *localrpc.Client
	conns  chan net.Conn // of the server
}

func connect(t *testing.T, older bool) ends {
	t.Helper()
	e := ends{ended: make(chan string, 4096), conns: make(chan net.Conn, 2)}
	lines, calls := newServer(e.service), grpc.NewServer()
	pb.RegisterHealthServer(calls, e.service)
	socket := filepath.Join(t.TempDir(), "s")
	l, err := net.Listen("unix", socket)
	require.NoError(t, err)
	server := &http.Server{
		Protocols: &http.Protocols{},
		Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if older {
				calls.ServeHTTP(w, r)
			} else if conn, in, err := localrpc.Upgrade(w, r); err == nil {
				e.conns <- conn
				lines.Serve(context.Background(), conn, in)
			}
		}),
	}
	server.Protocols.SetHTTP1(true)
	server.Protocols.SetUnencryptedHTTP2(true)
	go server.Serve(l)
	e.client = localrpc.NewClient(localrpc.Config{
		MaxAnswer:   limit,
		Traceparent: func(context.Context) string { return "" },
		Dial:        func(context.Context) (net.Conn, error) { return net.Dial("unix", socket) },
		Fallback: func() (*grpc.ClientConn, error) {
			return grpc.NewClient("unix://"+socket, grpc.WithTransportCredentials(insecure.NewCredentials()))
		},
	})
	t.Cleanup(func() { e.client.Close(); server.Close() })
	e.HealthClient = pb.NewHealthClient(e.client)
	return e
}

func (e ends) check(ctx context.Context, name string) codes.Code {
	_, err := e.HealthClient.Check(ctx, &pb.HealthCheckRequest{Service: name})
	return status.Code(err)
}

func (e ends) watch(ctx context.Context, t *testing.T, messages int) pb.Health_WatchClient {
	t.Helper()
	stream, err := e.HealthClient.Watch(ctx, &pb.HealthCheckRequest{Service: strconv.Itoa(messages)})
	require.NoError(t, err)
	require.Equal(t, "sent", <-e.ended)
	return stream
}

func TestErrorsKeepTheirCodes(t *testing.T) {
	t.Parallel()
	e := connect(t, false)
	require.Equal(t, codes.NotFound, e.check(t.Context(), "unknown"))
	require.Equal(t, codes.ResourceExhausted, e.check(t.Context(), strings.Repeat("x", limit)))
	require.Equal(t, codes.Unimplemented, status.Code(e.client.Invoke(t.Context(), "/newer.Service/Call", &pb.HealthCheckRequest{}, &pb.HealthCheckResponse{})))
	require.Equal(t, codes.OK, e.check(t.Context(), strings.Repeat("x", limit/2)))
	require.Len(t, e.conns, 1, "none of them has ended the connection")
	require.NoError(t, e.client.Close())
	require.Equal(t, codes.Canceled, e.check(t.Context(), "closed"))
}

func TestACallThatIsNotReadDelaysNoOther(t *testing.T) {
	t.Parallel()
	const messages = 100_000
	e := connect(t, false)
	for range 1000 {
		e.watch(t.Context(), t, 1)
	}
	slow := e.watch(t.Context(), t, messages)
	require.Equal(t, codes.OK, e.check(t.Context(), "other"))
	for reads, last := 0, 0; last < messages; reads++ {
		m, err := slow.Recv()
		require.NoError(t, err)
		require.Greater(t, int(m.GetStatus()), last)
		require.Less(t, reads, 100, "it finds the latest messages")
		last = int(m.GetStatus())
	}
}

func TestAHandlerEndsWithItsCaller(t *testing.T) {
	t.Parallel()
	e := connect(t, false)
	ctx, giveUp := context.WithCancel(t.Context())
	stream := e.watch(ctx, t, 0)
	giveUp()
	require.Equal(t, "left", <-e.ended)
	_, err := stream.Recv()
	require.Equal(t, codes.Canceled, status.Code(err))

	e.watch(t.Context(), t, 0)
	require.NoError(t, e.client.Close())
	require.Equal(t, "left", <-e.ended)
}

func TestTheNextCallConnectsAgain(t *testing.T) {
	t.Parallel()
	e := connect(t, false)
	stream := e.watch(t.Context(), t, 0)
	require.NoError(t, (<-e.conns).Close())
	_, err := stream.Recv()
	require.Equal(t, codes.Unavailable, status.Code(err))
	require.Equal(t, codes.OK, e.check(t.Context(), "again"))
}

func TestAnOlderServerGetsGRPC(t *testing.T) {
	t.Parallel()
	e := connect(t, true)
	m, err := e.watch(t.Context(), t, 1).Recv()
	require.NoError(t, err)
	require.EqualValues(t, 1, m.GetStatus())
	require.Equal(t, codes.NotFound, e.check(t.Context(), "unknown"))
}

// opening is the first frame of a call of Check with the name "late".
const opening = "\x00\x00\x00\x24\x00\x00\x00\x01\x01" + "\x1c/grpc.health.v1.Health/Check" + "\x00" + "\x0a\x04late"

// serveLeft serves what a caller has sent before it left.
func serveLeft(s service, sent io.Reader) {
	conn, caller := net.Pipe()
	caller.Close()
	newServer(s).Serve(context.Background(), conn, sent)
}

func TestACallArrivesAfterItsCallerHasLeft(t *testing.T) {
	t.Parallel()
	s := service{ended: make(chan string, 1)}
	serveLeft(s, strings.NewReader(opening))
	require.Equal(t, "late", <-s.ended)
}

func FuzzServe(f *testing.F) {
	f.Add([]byte(opening))
	f.Add([]byte(opening + opening))
	f.Add([]byte("\xff\xff\xff\xff\x00\x00\x00\x01\x01"))
	f.Fuzz(func(_ *testing.T, sent []byte) {
		serveLeft(service{ended: make(chan string, len(sent))}, bytes.NewReader(sent))
	})
}
