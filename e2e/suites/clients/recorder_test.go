package clients_test

import (
	"crypto/tls"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"path/filepath"
	"sync"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/guard"
	"github.com/forgeyard/concurrency/shared/transport/identity"
)

// arrival is a request that has reached the server, and is neither GET nor HEAD.
type arrival struct{ request, token string }

// recorder stands in front of a server, as its load balancer would, and notes what arrives.
type recorder struct {
	url    string
	caFile string // empty without TLS

	mu       sync.Mutex
	arrivals []arrival
}

// startRecorder serves on 127.0.0.2, because `forgeyard run` adds 127.0.0.1 to no_proxy.
func (s *site) startRecorder(server http.Handler, secure bool) *recorder {
	s.t.Helper()
	return s.recordOn(net.IPv4(127, 0, 0, 2), server, secure)
}

func (s *site) recordOn(host net.IP, server http.Handler, secure bool) *recorder {
	s.t.Helper()
	rec := &recorder{}
	ln, err := net.ListenTCP("tcp", &net.TCPAddr{IP: host})
	require.NoError(s.t, err)
	srv := &httptest.Server{
		Listener: ln,
		Config: &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			rec.recordRequest(r)
			server.ServeHTTP(w, r)
		})},
	}
	if secure {
		ca, err := identity.NewCA(time.Now(), identity.DefaultTrustDomain)
		require.NoError(s.t, err)
		require.NoError(s.t, ca.Save(s.dir))
		cert, err := ca.IssueServer(nil, []net.IP{host}, time.Now(), 24*time.Hour)
		require.NoError(s.t, err)
		srv.TLS, rec.caFile = &tls.Config{Certificates: []tls.Certificate{cert}}, filepath.Join(s.dir, "ca.pem")
		srv.StartTLS()
	} else {
		srv.Start()
	}
	s.t.Cleanup(func() { srv.Config.Close() }) // srv.Close would wait for open watches
	rec.url = srv.URL
	return rec
}

func (rec *recorder) recordRequest(r *http.Request) {
	if r.Method == http.MethodGet || r.Method == http.MethodHead {
		return
	}
	rec.mu.Lock()
	defer rec.mu.Unlock()
	rec.arrivals = append(rec.arrivals, arrival{r.Method + " " + r.RequestURI, r.Header.Get(guard.HeaderToken)})
}

// takeArrivals returns what has arrived since the last call.
func (rec *recorder) takeArrivals() []arrival {
	rec.mu.Lock()
	defer rec.mu.Unlock()
	taken := rec.arrivals
	rec.arrivals = nil
	return taken
}

// passTo hands requests to a server in another process. Host and query stay as they are, because
// signatures cover them.
func passTo(scheme, address string) http.Handler {
	return &httputil.ReverseProxy{
		Transport:     newDirectTransport(),
		FlushInterval: -1,
		ErrorLog:      log.New(io.Discard, "", 0),
		Rewrite: func(r *httputil.ProxyRequest) {
			r.SetURL(&url.URL{Scheme: scheme, Host: address})
			r.Out.Host, r.Out.URL.RawQuery = r.In.Host, r.In.URL.RawQuery
			if r.Out.ContentLength > 0 {
				// The transport reads once more after the last byte. If the response has begun by then, net/http
				// has closed the body, and that error would cut the response.
				r.Out.Body = io.NopCloser(io.LimitReader(r.Out.Body, r.Out.ContentLength))
			}
		},
	}
}

// newDirectTransport reaches the servers of this test, which sign their own certificates.
func newDirectTransport() *http.Transport {
	return &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}, DisableKeepAlives: true, DisableCompression: true}
}
