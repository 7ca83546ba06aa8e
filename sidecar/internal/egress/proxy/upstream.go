package proxy

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"sync"
	"time"

	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/sidecar/internal/egress"
	"github.com/forgeyard/concurrency/sidecar/internal/egress/proxy/http1"
	"github.com/forgeyard/concurrency/sidecar/internal/httptunnel"
)

// upstream sends to one provider. Each mutation is a single attempt on a
// connection that has no retry in it; net/http.Transport would retry a
// request with an Idempotency-Key on a fresh connection (FC-63).
type upstream struct {
	provider    Provider
	address     string
	tls         *tlsClient // nil: plain
	client      *http1.Client
	readTimeout time.Duration // until the response to a read begins

	dialer, readDialer dialer
	idle               pool
	used               transportSet // those that may have idle connections of their own

	mu    sync.Mutex
	calls *http.Transport // for reads that are gRPC
}

func newUpstream(p Provider, cfg Config, client *http1.Client) *upstream {
	secure := newTLSClient(p, cfg.Log)
	forWrites := cfg.Dial.orDefault(&net.Dialer{Timeout: dialTimeout, Control: egress.ResetOnClose(cfg.TTL)})
	forReads := cfg.Dial.orDefault(&net.Dialer{})
	u := &upstream{
		provider:    p,
		address:     HostAndPort(p.URL),
		tls:         secure,
		client:      client,
		readTimeout: cfg.CallLimit,
		idle:        pool{clock: cfg.Clock},
	}
	u.dialer = dialer{connect: u.replaceIdleOnDial(httptunnel.Through(p.HTTPProxy, forWrites)), tls: secure}
	u.readDialer = dialer{connect: u.replaceIdleOnDial(httptunnel.Through(p.HTTPProxy, forReads)), tls: secure}
	return u
}

// replaceIdleOnDial makes each new connection take the place of an idle one, which its call could not use. So the
// provider never has more connections than calls ran at once. A small server has a worker for each connection.
func (u *upstream) replaceIdleOnDial(connect DialFunc) DialFunc {
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		oldest := u.idle.popOldest()
		if oldest != nil {
			oldest.close()
		} else {
			u.used.closeIdle()
		}
		return connect(ctx, network, address)
	}
}

// setDial makes a transport open its connections with connect, and with the provider's TLS.
func (u *upstream) setDial(t *http.Transport, connect DialFunc, protocol string) {
	t.DialContext = connect
	if u.tls != nil {
		t.DialTLSContext = u.tls.wrapDial(connect, protocol)
	}
}

// HostAndPort returns the address of an http:// or https:// URL.
func HostAndPort(u *url.URL) string {
	if u.Scheme == "http" {
		return net.JoinHostPort(u.Hostname(), cmp.Or(u.Port(), "80"))
	}
	return net.JoinHostPort(u.Hostname(), cmp.Or(u.Port(), "443"))
}

// takeIdleConn returns an idle connection that a mutation may use, or nil. On a stale one an attempt
// can end Unknown. So a mutation that is not safe to retry gets one only within reuseWithin.
func (u *upstream) takeIdleConn(safety effect.Safety, reuseWithin time.Duration) *pooledConn {
	if safety == effect.Idempotent || safety == effect.ProviderIdempotent {
		return u.idle.takeIdle()
	}
	if reuseWithin > 0 {
		return u.idle.takeRecent(reuseWithin)
	}
	return nil
}

// getConn returns an idle or a new connection for a mutation.
func (u *upstream) getConn(ctx context.Context, safety effect.Safety, reuseWithin time.Duration) (*pooledConn, error) {
	idle := u.takeIdleConn(safety, reuseWithin)
	if idle != nil {
		isReady := idle.prepareMutation()
		if isReady {
			return idle, nil
		}
		idle.close()
	}
	conn, raw, err := u.dialer.dial(ctx, u.address)
	if err != nil {
		return nil, fmt.Errorf("connect to %s: %w", u.provider.Name, err)
	}
	return u.newPooledConn(conn, raw), nil
}

func (u *upstream) newPooledConn(conn net.Conn, raw http1.Socket) *pooledConn {
	fenced := &fencedConn{Conn: conn, raw: raw}
	return &pooledConn{client: u.client.NewConn(fenced, raw), conn: fenced}
}

// closeIdle closes the connections that no call uses.
func (u *upstream) closeIdle() {
	u.idle.closeMatching(anyConn)
	u.used.closeIdle()
}

// transportSet has the transports whose reads have ended since its last closeIdle.
type transportSet struct {
	mu         sync.Mutex
	transports map[*http.Transport]bool
}

func (s *transportSet) addTransport(t *http.Transport) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.transports == nil {
		s.transports = map[*http.Transport]bool{}
	}
	s.transports[t] = true
}

func (s *transportSet) closeIdle() {
	s.mu.Lock()
	transports := s.transports
	s.transports = nil
	s.mu.Unlock()
	for t := range transports {
		t.CloseIdleConnections()
	}
}
