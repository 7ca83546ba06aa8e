package localrpc_test

import (
	"context"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	pb "google.golang.org/grpc/health/grpc_health_v1"

	"github.com/forgeyard/concurrency/sidecar/internal/localrpc"
)

// frozenReader reads nothing until it is thawed, and then counts the bytes.
type frozenReader struct {
	io.Reader
	thawed chan struct{}
	bytes  atomic.Int64
}

func (r *frozenReader) Read(p []byte) (int, error) {
	<-r.thawed
	n, err := r.Reader.Read(p)
	r.bytes.Add(int64(n))
	return n, err
}

// floodFrozenServer lets 1000 calls of 32 KiB give up on a server that does not read.
func floodFrozenServer(t *testing.T) (ends, *frozenReader) {
	t.Helper()
	e := ends{ended: make(chan string, 4096)}
	frozen := &frozenReader{thawed: make(chan struct{})}
	connected := make(chan struct{})
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if conn, in, err := localrpc.Upgrade(w, r); err == nil {
			frozen.Reader = in
			close(connected)
			newServer(e.service).Serve(context.Background(), conn, frozen)
		}
	}))
	e.client = localrpc.NewClient(localrpc.Config{
		MaxAnswer:   limit,
		Traceparent: func(context.Context) string { return "" },
		Dial:        func(context.Context) (net.Conn, error) { return net.Dial("tcp", server.Listener.Addr().String()) },
	})
	t.Cleanup(func() { e.client.Close(); server.Close() })
	e.HealthClient = pb.NewHealthClient(e.client)
	_, err := e.HealthClient.Watch(t.Context(), &pb.HealthCheckRequest{})
	require.NoError(t, err)
	<-connected
	for range 1000 {
		ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
		require.Equal(t, codes.DeadlineExceeded, e.check(ctx, strings.Repeat("x", limit/2)))
		cancel()
	}
	return e, frozen
}

func TestCallsThatGaveUpLeaveNothingForAFrozenServer(t *testing.T) {
	t.Parallel()
	e, frozen := floodFrozenServer(t)
	close(frozen.thawed)
	require.Equal(t, codes.OK, e.check(t.Context(), "after all that was queued"))
	require.Less(t, frozen.bytes.Load(), int64(16<<20), "most of these bytes were in the buffers of the kernel")
}

func TestAWaitingCallIsSentWhenTheServerReadsAgain(t *testing.T) {
	t.Parallel()
	e, frozen := floodFrozenServer(t)
	code := make(chan codes.Code)
	go func() { code <- e.check(t.Context(), "waits") }()
	close(frozen.thawed)
	require.Equal(t, codes.OK, <-code)
}

func TestAWaitingCallEndsWithItsClient(t *testing.T) {
	t.Parallel()
	e, frozen := floodFrozenServer(t)
	defer close(frozen.thawed)
	code := make(chan codes.Code)
	go func() { code <- e.check(t.Context(), "waits") }()
	require.NoError(t, e.client.Close())
	require.Equal(t, codes.Canceled, <-code)
}
