package proxy

import (
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"net/http"
	"sync"
	"time"

	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/sidecar/internal/egress/proxy/http1"
)

// upstream sends to one provider. Each mutation is a single attempt on a
// connection that has no retry in it; net/http.Transport would retry a
// request with an Idempotency-Key on a fresh connection (FC-63).
type upstream struct {
	provider    Provider
	address     string
	caFile      *caFile // nil: the roots never change
	client      *http1.Client
	readTimeout time.Duration // until the response to a read begins

	dialer, readDialer dialer
	idle, idleReads    pool

	mu     sync.Mutex
	pooled *http.Transport // for reads with a body, and probes
	calls  *http.Transport // for reads that are gRPC
}

func newUpstream(p Provider, cfg Config, client *http1.Client) *upstream {
	u := &upstream{
		provider: p, address: p.dialAddress(), caFile: newCAFile(p, cfg.Log), client: client, readTimeout: cfg.CallLimit,
		dialer: newDialer(cfg), readDialer: dialer{connect: cfg.Dial.orDefault(&net.Dialer{})},
		idle: pool{clock: cfg.Clock}, idleReads: pool{clock: cfg.Clock},
	}
	if p.URL.Scheme == "https" {
		u.dialer.tls, u.readDialer.tls = u.tlsConfig(), u.tlsConfig()
	}
	return u
}

func (u *upstream) tlsConfig() *tls.Config {
	c := &tls.Config{MinVersion: tls.VersionTLS12, RootCAs: u.provider.Roots, ServerName: u.provider.URL.Hostname(), NextProtos: []string{"http/1.1"}}
	if u.caFile != nil { // RootCAs cannot change, so the file takes over the verification
		c.InsecureSkipVerify, c.VerifyConnection = true, u.caFile.verifyConnection
	}
	return c
}

func (p Provider) dialAddress() string {
	port := p.URL.Port()
	if port == "" {
		port = map[string]string{"http": "80", "https": "443"}[p.URL.Scheme]
	}
	return net.JoinHostPort(p.URL.Hostname(), port)
}

// getConn reuses an idle connection only for mutations that are safe to retry: on a stale one, an
// attempt can end Unknown.
func (u *upstream) getConn(ctx context.Context, safety effect.Safety) (*pooledConn, error) {
	if safety == effect.Idempotent || safety == effect.ProviderIdempotent {
		if l := u.idle.takeIdle(); l != nil {
			return l, nil
		}
	}
	conn, raw, err := u.dialer.dial(ctx, u.address)
	if err != nil {
		return nil, fmt.Errorf("connect to %s: %w", u.provider.Name, err)
	}
	f := &fencedConn{Conn: conn, raw: raw}
	return &pooledConn{client: u.client.NewConn(f, raw), conn: f}, nil
}

// closeIdle closes the connections that no call uses.
func (u *upstream) closeIdle() {
	all := func(*pooledConn) bool { return true }
	u.idle.closeMatching(all)
	u.idleReads.closeMatching(all)
}
