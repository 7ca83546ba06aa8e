package proxy_test

import (
	"bufio"
	"context"
	"crypto/x509"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
	testpb "google.golang.org/grpc/interop/grpc_testing"

	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/sidecar/internal/egress/proxy/errorform"
	"github.com/forgeyard/concurrency/sidecar/internal/egress/route"
)

// connCounter counts the connections of the proxy to its provider.
type connCounter struct{ dialed, open atomic.Int64 }

func (c *connCounter) dialAndCount(ctx context.Context, network, address string) (net.Conn, error) {
	conn, err := (&net.Dialer{}).DialContext(ctx, network, address)
	if err != nil {
		return nil, err
	}
	c.dialed.Add(1)
	c.open.Add(1)
	return countedConn{conn.(*net.TCPConn), sync.OnceFunc(func() { c.open.Add(-1) })}, nil
}

type countedConn struct {
	*net.TCPConn
	onClose func()
}

func (c countedConn) Close() error {
	c.onClose()
	return c.TCPConn.Close()
}

func optionsWithIdempotentRoute() options {
	return options{routes: []route.Route{{Name: "idempotent", Path: "/idempotent", Kind: route.Mutation, Safety: effect.Idempotent}}}
}

// The client has one connection, so the proxy ends each call before it begins the next.
func TestConnections_NeverExceedTheCallsAtOnce(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		paths  []string // "/read" gets a GET
		reuse  bool
		dialed int64
	}{
		"writes":                      {paths: []string{"/x"}, dialed: 4},
		"reads and writes":            {paths: []string{"/read", "/x"}, dialed: 5},
		"reads and idempotent writes": {paths: []string{"/read", "/idempotent"}, dialed: 1},
		"both kinds of writes":        {paths: []string{"/x", "/idempotent"}, dialed: 4},
		"reuse_within":                {paths: []string{"/read", "/x"}, reuse: true, dialed: 1},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			conns := &connCounter{}
			o := optionsWithIdempotentRoute()
			o.dial, o.clock = conns.dialAndCount, newIdleClock()
			if tc.reuse {
				o.reuseWithin = reuseWithin
			}
			b := setup(t, startRecorder(t, nil).addr, o)
			b.client.Transport.(*http.Transport).MaxConnsPerHost = 1
			for range 4 {
				for _, path := range tc.paths {
					if path == "/read" {
						b.sendRequest("GET", path, "")
					} else {
						b.postAndAwaitIdle(path)
					}
					require.EqualValues(t, 1, conns.open.Load())
				}
			}
			require.Equal(t, tc.dialed, conns.dialed.Load())
		})
	}
}

func TestConnections_OneThatIsTooOldForAWriteIsReplaced(t *testing.T) {
	t.Parallel()
	conns := &connCounter{}
	b, c := setupReuse(t, startRecorder(t, nil).addr, options{dial: conns.dialAndCount})
	for range 3 {
		b.postAndAwaitIdle("/x")
		c.elapsed.Add(int64(reuseWithin))
	}
	require.EqualValues(t, 3, conns.dialed.Load())
	require.EqualValues(t, 1, conns.open.Load())
}

func TestConnections_AGRPCWriteReplacesTheConnectionOfARead(t *testing.T) {
	t.Parallel()
	conns := &connCounter{}
	read := route.Route{Name: "read", Path: "/grpc.testing.TestService/UnaryCall", Kind: route.Read}
	b := setup(t, startGRPCProvider(t).addr, options{dial: conns.dialAndCount, routes: []route.Route{read}})
	client := b.dialGRPC(false)
	_, err := client.UnaryCall(t.Context(), &testpb.SimpleRequest{Payload: newPayload("plan")})
	require.NoError(t, err)
	_, _ = client.EmptyCall(t.Context(), &testpb.Empty{}) // any status will do
	<-b.gate.Idle(b.hold.Term.Key)
	require.EqualValues(t, 2, conns.dialed.Load())
	require.Zero(t, conns.open.Load())
}

func TestConnections_OfGRPCReadsStayWithTheirHold(t *testing.T) {
	t.Parallel()
	conns := &connCounter{}
	read := route.Route{Name: "read", Path: "/grpc.testing.TestService/UnaryCall", Kind: route.Read}
	b := setup(t, startGRPCProvider(t).addr, options{dial: conns.dialAndCount, routes: []route.Route{read}})
	for _, hold := range []*bench{b, b.withAnotherHold()} {
		client := hold.dialGRPC(false)
		for range 2 {
			_, err := client.UnaryCall(t.Context(), &testpb.SimpleRequest{Payload: newPayload("plan")})
			require.NoError(t, err)
		}
	}
	require.EqualValues(t, 2, conns.dialed.Load())
}

func setupCountedAPIServer(t *testing.T) (*bench, *connCounter) {
	up := httptest.NewUnstartedServer(&silenceableServer{})
	up.EnableHTTP2 = true
	up.StartTLS()
	t.Cleanup(up.Close)
	conns := &connCounter{}
	o := optionsFromProfile(t, "kubernetes")
	o.roots = x509.NewCertPool()
	o.form = errorform.Kubernetes
	o.dial = conns.dialAndCount
	o.roots.AddCert(up.Certificate())
	return setup(t, up.Listener.Addr().String(), o), conns
}

func TestConnections_PingedReadsOfCallersInARowKeepOne(t *testing.T) {
	t.Parallel()
	b, conns := setupCountedAPIServer(t)
	for range 4 {
		b.connectAsController().sendRequest("GET", "/api/v1/pods", "")
	}
	// A response can reach its caller before the proxy has ended the call.
	require.Less(t, conns.open.Load(), int64(4))
}

func TestFC102_ALossResetsAConnectionThatAReadHasOpened(t *testing.T) {
	t.Parallel()
	received, ended := make(chan struct{}), make(chan error, 1)
	up := startTCPProvider(t, func(n int64, c *net.TCPConn) {
		in := bufio.NewReader(c)
		http.ReadRequest(in)
		fmt.Fprint(c, "HTTP/1.1 204 No Content\r\n\r\n")
		http.ReadRequest(in)
		close(received)
		_, err := io.Copy(io.Discard, in)
		ended <- err
	})
	o := optionsWithIdempotentRoute()
	o.clock = newIdleClock()
	b := setup(t, up.addr, o)
	b.client.Transport.(*http.Transport).MaxConnsPerHost = 1
	b.sendRequest("GET", "/read", "")
	go func() {
		<-received
		b.publishHold(markLost)
		b.gate.Cut(b.hold.Term.Key)
	}()
	resp, text := b.sendRequest("POST", "/idempotent", "")
	b.requireRefusal(resp, text, "outcome-unknown")
	require.ErrorIs(t, <-ended, syscall.ECONNRESET)
	require.EqualValues(t, 1, up.conns.Load())
}
