package proxy

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"sync"
	"time"

	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/sidecar/internal/egress/proxy/http1"
)

// upstream sends to one provider. Each mutation is a single attempt on a
// connection that has no retry in it; net/http.Transport would repeat a
// request with an Idempotency-Key on a fresh connection (FC-63).
type upstream struct {
	provider Provider
	address  string
	client   *http1.Client
	limit    time.Duration // until the answer to a read begins

	dialer, readDialer dialer
	idle, idleReads    pool

	mu     sync.Mutex
	pooled *http.Transport // for reads with a body, and probes
	calls  *http.Transport // for reads that are gRPC
}

func newUpstream(p Provider, cfg Config, client *http1.Client) *upstream {
	u := &upstream{
		provider: p, address: p.address(), client: client, limit: cfg.CallLimit,
		dialer: newDialer(cfg), readDialer: dialer{connect: cfg.Dial.or(&net.Dialer{})},
		idle: pool{clock: cfg.Clock}, idleReads: pool{clock: cfg.Clock},
	}
	if p.URL.Scheme == "https" {
		u.dialer.tls, u.readDialer.tls = p.tls(), p.tls()
	}
	return u
}

func (p Provider) address() string {
	port := p.URL.Port()
	if port == "" {
		port = map[string]string{"http": "80", "https": "443"}[p.URL.Scheme]
	}
	return net.JoinHostPort(p.URL.Hostname(), port)
}

// get returns an idle connection for mutations that may find it stale, else
// a fresh one: on a stale one an attempt can end Unknown for nothing.
func (u *upstream) get(ctx context.Context, safety effect.Safety) (*link, error) {
	if safety == effect.Idempotent || safety == effect.ProviderIdempotent {
		if l := u.idle.take(); l != nil {
			return l, nil
		}
	}
	conn, raw, err := u.dialer.dial(ctx, u.address)
	if err != nil {
		return nil, fmt.Errorf("connect to %s: %w", u.provider.Name, err)
	}
	f := &fenced{Conn: conn, raw: raw}
	return &link{client: u.client.Over(f, raw), conn: f}, nil
}

// closeIdle closes the connections that no call uses.
func (u *upstream) closeIdle() {
	all := func(*link) bool { return true }
	u.idle.drop(all)
	u.idleReads.drop(all)
}
