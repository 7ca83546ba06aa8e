package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"time"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/shared/transport/identity"
)

const (
	providerName = "plans"
	// idempotentProvider is the same service with a route that may use a connection again.
	idempotentProvider = "idempotent-plans"
	httpsProvider      = "https-plans"
	reuseProvider      = "reuse-plans" // with HTTPS and reuse_within
	serviceTime        = 2 * time.Millisecond
	plan               = "plan 1" // the body of a change, and of every answer
)

// provider is the service behind the proxies. It runs in this process, so its processor time counts as the client's.
type provider struct {
	address    string
	tlsAddress string // serves the same with TLS
	caFile     string // verifies it
	served     atomic.Int64
}

func startProvider(_ context.Context, l *lab) (*provider, error) {
	dir, err := os.MkdirTemp(l.dir, "provider-")
	if err != nil {
		return nil, err
	}
	p := &provider{caFile: filepath.Join(dir, "ca.pem")}
	plain, secure := httptest.NewServer(p), httptest.NewTLSServer(p)
	l.atClose(plain.Close)
	l.atClose(secure.Close)
	p.address, p.tlsAddress = plain.Listener.Addr().String(), secure.Listener.Addr().String()
	return p, identity.WriteRoots(p.caFile, [][]byte{secure.Certificate().Raw})
}

// withReuse configures the provider as reuseProvider.
func (p *provider) withReuse() cluster.Provider {
	return cluster.Provider{Name: reuseProvider, URL: "https://" + p.tlsAddress, CAFile: p.caFile, ReuseWithin: 100 * time.Millisecond}
}

// ServeHTTP answers after the service time. It refuses a change whose body has not arrived whole.
func (p *provider) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if body, err := io.ReadAll(r.Body); err != nil || r.Method == http.MethodPut && string(body) != plan {
		http.Error(w, fmt.Sprintf("body %q: %v", body, err), http.StatusBadRequest)
		return
	}
	time.Sleep(serviceTime)
	p.served.Add(1)
	io.WriteString(w, plan)
}

// requestWorkload sends the requests of a row to a proxy. It checks that the provider has seen each of them once.
func (p *provider) requestWorkload(r row, base string, meters ...meter) *work {
	transport := &http.Transport{MaxIdleConnsPerHost: r.callers}
	url, before := strings.TrimSuffix(base, "/")+"/prod", p.served.Load()
	return &work{
		meters: meters,
		do:     timeOperation(func(ctx context.Context, _ int) error { return sendRequest(ctx, transport, r.kind, url) }),
		finish: func(_ context.Context, sent int) error {
			transport.CloseIdleConnections()
			if served := p.served.Load() - before; served != int64(sent) {
				return fmt.Errorf("the provider has served %d requests, but %d were sent", served, sent)
			}
			return nil
		},
	}
}

func sendRequest(ctx context.Context, transport http.RoundTripper, k kind, url string) error {
	method, body := http.MethodGet, io.Reader(nil)
	if k == changes {
		method, body = http.MethodPut, strings.NewReader(plan)
	}
	req, err := http.NewRequestWithContext(ctx, method, url, body)
	if err != nil {
		return err
	}
	resp, err := transport.RoundTrip(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	answer, err := io.ReadAll(resp.Body)
	if err == nil && (resp.StatusCode != http.StatusOK || string(answer) != plan) {
		err = fmt.Errorf("%s was answered with %s: %q", method, resp.Status, answer)
	}
	return err
}

// nginxConfig keeps all connections open and logs no request. Its arguments are a folder, the
// address of the provider, the address to listen on, and the provider's address with TLS.
const nginxConfig = `daemon off;
worker_processes auto;
pid %[1]s/nginx.pid;
events { worker_connections 1024; }
http {
	access_log off;
	client_body_temp_path %[1]s/body;
	proxy_temp_path %[1]s/proxy;
	fastcgi_temp_path %[1]s/fastcgi;
	uwsgi_temp_path %[1]s/uwsgi;
	scgi_temp_path %[1]s/scgi;
	keepalive_requests 1000000;
	upstream provider { server %[2]s; keepalive 128; keepalive_requests 1000000; }
	upstream secure { server %[4]s; keepalive 128; keepalive_requests 1000000; }
	server {
		listen %[3]s;
		location / { proxy_pass http://provider; proxy_http_version 1.1; proxy_set_header Connection ""; }
		location /https/ { proxy_pass https://secure; proxy_http_version 1.1; proxy_set_header Connection ""; }
	}
}
`

func startNginx(ctx context.Context, l *lab) (*server, error) {
	target, err := l.provider()
	if err != nil {
		return nil, err
	}
	return serveNginx(ctx, l, target)
}

func serveNginx(ctx context.Context, l *lab, target *provider) (*server, error) {
	dir, err := os.MkdirTemp(l.dir, "nginx-")
	if err != nil {
		return nil, err
	}
	address, err := freeAddress()
	if err != nil {
		return nil, err
	}
	config := filepath.Join(dir, "nginx.conf")
	if err := os.WriteFile(config, fmt.Appendf(nil, nginxConfig, dir, target.address, address, target.tlsAddress), 0o600); err != nil {
		return nil, err
	}
	program, err := exec.LookPath("nginx")
	if err != nil {
		program = "/usr/sbin/nginx" // Debian has this folder in the PATH of root only
	}
	l.noteVersion("nginx", program, "-v")
	return l.startServer(ctx, address, program, "-c", config, "-e", "stderr")
}

// throughNginx sends all requests to a location of nginxConfig.
func throughNginx(location string) func(context.Context, *lab, row) (*work, error) {
	return func(_ context.Context, l *lab, r row) (*work, error) {
		start := l.nginx
		if r.distant {
			start = l.distant.nginx
		}
		nginx, err := start()
		if err != nil {
			return nil, err
		}
		target, _ := l.providerFor(r) // nginx has started it
		return target.requestWorkload(r, "http://"+nginx.address+location, newProcessMeter("nginx", nginx.PID())), nil
	}
}

// throughSidecar sends all requests to a provider under one lease with the default policy.
func throughSidecar(provider string) func(context.Context, *lab, row) (*work, error) {
	return func(ctx context.Context, l *lab, r row) (*work, error) {
		start := l.product
		switch {
		case r.distant:
			start = l.distant.sidecar
		case provider == reuseProvider:
			start = l.reusing
		}
		p, err := start()
		if err != nil {
			return nil, err
		}
		return fencedCalls(ctx, l, r, p, provider)
	}
}

func fencedCalls(ctx context.Context, l *lab, r row, p *product, provider string) (*work, error) {
	s, err := scope.Parse(defaultScopes + l.lockName(r, 0))
	if err != nil {
		return nil, err
	}
	h, err := p.clients[0].Acquire(ctx, s)
	if err != nil {
		return nil, err
	}
	target, _ := l.providerFor(r) // the product has started it
	w := target.requestWorkload(r, h.BaseURLs()[provider], p.meters()...)
	counted := w.finish
	w.finish = func(ctx context.Context, sent int) error {
		return errors.Join(counted(ctx, sent), releaseAndWait(ctx, h))
	}
	return w, nil
}
