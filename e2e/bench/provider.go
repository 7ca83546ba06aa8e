package main

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"time"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/shared/identity"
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
