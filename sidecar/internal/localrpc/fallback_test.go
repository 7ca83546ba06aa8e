package localrpc_test

import (
	"context"
	"net"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	pb "google.golang.org/grpc/health/grpc_health_v1"

	"github.com/forgeyard/concurrency/sidecar/internal/localrpc"
)

// dying closes its first connections without a word, as the socket of a killed server does, or a
// relay in front of it.
type dying struct {
	net.Listener
	left int
}

func (l *dying) Accept() (net.Conn, error) {
	for {
		conn, err := l.Listener.Accept()
		l.left--
		if err != nil || l.left < 0 {
			return conn, err
		}
		conn.Close()
	}
}

// behind returns the ends of a server that closes so many connections first, and whether the client
// has made its fallback.
func behind(t *testing.T, closes int, http1 bool) (ends, *atomic.Bool) {
	t.Helper()
	e, fellBack := ends{ended: make(chan string, 16)}, &atomic.Bool{}
	lines, calls := newServer(e.service), grpc.NewServer()
	pb.RegisterHealthServer(calls, e.service)
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.ProtoMajor == 2 {
			calls.ServeHTTP(w, r)
		} else if conn, in, err := localrpc.Upgrade(w, r); err == nil {
			lines.Serve(context.Background(), conn, in)
		}
	}))
	server.Listener, server.Config.Protocols = &dying{server.Listener, closes}, &http.Protocols{}
	server.Config.Protocols.SetHTTP1(http1)
	server.Config.Protocols.SetUnencryptedHTTP2(true)
	server.Start()
	address := server.Listener.Addr().String()
	e.client = localrpc.NewClient(localrpc.Config{
		MaxAnswer:   limit,
		Traceparent: func(context.Context) string { return "" },
		Dial:        func(context.Context) (net.Conn, error) { return net.Dial("tcp", address) },
		Fallback: func() (*grpc.ClientConn, error) {
			fellBack.Store(true)
			return grpc.NewClient("passthrough:///"+address, grpc.WithTransportCredentials(insecure.NewCredentials()))
		},
	})
	t.Cleanup(func() { e.client.Close(); server.Close() })
	e.HealthClient = pb.NewHealthClient(e.client)
	return e, fellBack
}

func TestAServerThatDiesIsNoOlderOne(t *testing.T) {
	t.Parallel()
	for closes := 1; closes <= 5; closes++ {
		e, fellBack := behind(t, closes, true)
		for failed := 0; ; failed++ {
			code := e.check(t.Context(), "again")
			require.False(t, fellBack.Load(), "after %d closed connections", closes)
			if code == codes.OK {
				break
			}
			require.Equal(t, codes.Unavailable, code)
			require.Less(t, failed, closes)
		}
	}
}

func TestAServerThatSpeaksOnlyHTTP2GetsGRPC(t *testing.T) {
	t.Parallel()
	e, fellBack := behind(t, 0, false)
	require.Equal(t, codes.OK, e.check(t.Context(), "older"))
	require.True(t, fellBack.Load())
}
