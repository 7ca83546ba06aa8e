package clients_test

import (
	"crypto/tls"
	"io"
	"log"
	"net"
	"net/http"
	"net/netip"
	"path"
	"path/filepath"
	"strings"
	"sync/atomic"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/transport/identity"
)

// balancer is the address of the API server for one controller. It speaks HTTP/2, and injects faults. It shows
// only the pods and ReplicaSets of one namespace, so that many controllers can share an API server.
type balancer struct {
	site            *site
	address, caFile string
	namespace       string
	apiServer       http.Handler
	certificate     tls.Certificate
	server          *http.Server

	generation atomic.Int64 // connections of an earlier one are silent
	created    atomic.Int64 // pods
	leaseReads atomic.Int64
	renewals   atomic.Int64
	intercept  atomic.Pointer[interceptor]
}

// interceptor sees each request first, and reports whether it has handled it.
type interceptor func(http.ResponseWriter, *http.Request) (handled bool)

func startBalancer(s *site, namespace string, apiServer http.Handler) *balancer {
	b := &balancer{site: s, address: randomLoopbackAddress(), caFile: filepath.Join(s.dir, "ca.pem"), namespace: namespace, apiServer: apiServer}
	ca, err := identity.NewCA(time.Now(), identity.DefaultTrustDomain)
	require.NoError(s.t, err)
	require.NoError(s.t, ca.Save(s.dir))
	host := netip.MustParseAddrPort(b.address).Addr().AsSlice()
	b.certificate, err = ca.IssueServer(nil, []net.IP{host}, time.Now(), 24*time.Hour)
	require.NoError(s.t, err)
	b.listen()
	s.t.Cleanup(b.stop)
	return b
}

func (b *balancer) listen() {
	l, err := net.Listen("tcp", b.address)
	require.NoError(b.site.t, err)
	b.server = &http.Server{Handler: b, TLSConfig: &tls.Config{Certificates: []tls.Certificate{b.certificate}}, ErrorLog: log.New(io.Discard, "", 0)}
	go b.server.ServeTLS(silenceableListener{l, b}, "", "")
}

func (b *balancer) stop() { b.server.Close() }

// silenceConnections makes the open connections drop all data. They stay open, and new ones work.
func (b *balancer) silenceConnections() { b.generation.Add(1) }

func (b *balancer) setInterceptor(f interceptor) { b.intercept.Store(&f) }

func (b *balancer) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if f := b.intercept.Load(); f != nil && (*f)(w, r) {
		return
	}
	switch group, resource := path.Split(r.URL.Path); r.URL.Path {
	case "/api/v1/pods", "/apis/apps/v1/replicasets":
		r.URL.Path = group + "namespaces/" + b.namespace + "/" + resource
	}
	r.Header.Set("Authorization", "Bearer dummy")
	b.apiServer.ServeHTTP(w, r)
	isLease := strings.Contains(r.URL.Path, "/leases/")
	switch {
	case isPodCreation(r):
		b.created.Add(1)
	case isLease && r.Method == http.MethodGet:
		b.leaseReads.Add(1)
	case isLease && r.Method == http.MethodPut:
		b.renewals.Add(1)
	}
}

func isPodCreation(r *http.Request) bool {
	return r.Method == http.MethodPost && strings.HasSuffix(r.URL.Path, "/pods")
}

type silenceableListener struct {
	net.Listener
	balancer *balancer
}

func (l silenceableListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return &silenceableConn{Conn: conn, generation: &l.balancer.generation, born: l.balancer.generation.Load()}, nil
}

type silenceableConn struct {
	net.Conn
	generation *atomic.Int64
	born       int64
}

func (c *silenceableConn) isSilent() bool { return c.generation.Load() != c.born }

func (c *silenceableConn) Read(b []byte) (int, error) {
	for {
		n, err := c.Conn.Read(b)
		if err != nil || !c.isSilent() {
			return n, err
		}
	}
}

func (c *silenceableConn) Write(b []byte) (int, error) {
	if c.isSilent() {
		return len(b), nil
	}
	return c.Conn.Write(b)
}
