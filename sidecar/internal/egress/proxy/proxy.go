package proxy

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"time"

	"go.uber.org/zap/zapcore"

	"github.com/forgeyard/concurrency/sidecar/gate"
	"github.com/forgeyard/concurrency/sidecar/internal/egress"
	"github.com/forgeyard/concurrency/sidecar/internal/egress/proxy/http1"
	"github.com/forgeyard/concurrency/sidecar/internal/egress/route"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// Limits of what comes in.
const (
	headerTimeout  = 10 * time.Second
	idleTimeout    = 2 * time.Minute
	stopGrace      = 2 * time.Second // for running calls, once the listener is closed; less where holds last shorter
	maxHeaderBytes = 256 << 10       // beyond it: 431
	maxStreams     = 1 << 20         // gRPC calls of one connection; one more would wait for another to end
)

// Proxy is the base-URL listener. Use New, then Serve.
type Proxy struct {
	cfg       Config
	effects   egress.Effects
	tokens    *tokens
	providers map[string]*upstream
	metrics   metrics
	buffers   buffers
	origins   *http.CrossOriginProtection
	calls     sync.WaitGroup // started effects, also those without a caller
	ending    context.Context
	endCalls  context.CancelFunc // ends ending, and with it every call
	inquiries sync.WaitGroup     // into the outcome of effects
	asking    context.Context
	endAsking context.CancelFunc // ends asking, and with it every inquiry
	taken     *queue             // connections to addresses of a hold's own
	lookers   chan struct{}      // one element for each look that is under way
	watched   watched
	unsettled unsettled

	mu       sync.Mutex
	address  string
	stopping bool // no call is started any more
}

// New checks the configuration.
func New(cfg Config) (*Proxy, error) {
	p := &Proxy{
		cfg: cfg.withDefaults(), providers: map[string]*upstream{}, metrics: newMetrics(cfg.Registerer),
		origins: http.NewCrossOriginProtection(), lookers: make(chan struct{}, atOnce), taken: newQueue(),
		effects: egress.Effects{
			Intents: egress.Intents{Node: cfg.Node, Journal: cfg.Journal, Confirmer: cfg.Confirmer, Log: cfg.Log, Tracer: cfg.Tracer, TTL: cfg.TTL},
			Clock:   cfg.Clock, Keys: egress.NewKeys(cfg.Journal, cfg.Clock), Metrics: egress.NewMetrics(cfg.Registerer),
			Success: zapcore.DebugLevel, // the journal and the metrics have it, and the caller would wait for the line
		},
	}
	p.tokens = newTokens(p.cfg)
	p.ending, p.endCalls = context.WithCancel(context.Background())
	p.asking, p.endAsking = context.WithCancel(context.Background())
	client := &http1.Client{Clock: cfg.Clock}
	var errs []error
	for i, provider := range cfg.Providers {
		if err := provider.Validate(); err != nil {
			errs = append(errs, fmt.Errorf("providers[%d].%w", i, err))
			continue
		}
		if p.providers[provider.Name] != nil {
			errs = append(errs, fmt.Errorf("providers[%d].name %q: is given twice", i, provider.Name))
		}
		p.providers[provider.Name] = newUpstream(provider, p.cfg, client)
	}
	return p, errors.Join(errs...)
}

// Serve answers until ctx ends; then it stops accepting, lets running requests
// end for a while, cuts the rest, and returns when every effect has its outcome.
func (p *Proxy) Serve(ctx context.Context, l net.Listener) error {
	p.mu.Lock()
	p.address = l.Addr().String()
	p.mu.Unlock()
	protocols := &http.Protocols{}
	protocols.SetHTTP1(true)
	protocols.SetUnencryptedHTTP2(true) // gRPC
	srv := &http.Server{
		Handler: p, ReadHeaderTimeout: headerTimeout, IdleTimeout: idleTimeout, MaxHeaderBytes: maxHeaderBytes,
		ErrorLog: stdLog(p.cfg.Log), ConnContext: withRoot, Protocols: protocols,
		HTTP2: &http.HTTP2Config{MaxConcurrentStreams: maxStreams},
	}
	go func() { _ = srv.Serve(p.taken) }() // ends with srv
	stopped := make(chan struct{})
	cancelStop := context.AfterFunc(ctx, func() {
		defer close(stopped)
		p.stop(srv)
	})
	if err := srv.Serve(l); !errors.Is(err, http.ErrServerClosed) {
		if cancelStop() {
			p.stop(srv)
		}
		return fmt.Errorf("serve proxy: %w", err)
	}
	<-stopped
	return nil
}

// stop ends the running requests. The journal has every outcome when it returns.
func (p *Proxy) stop(srv *http.Server) {
	defer p.inquiries.Wait()
	for _, u := range p.providers {
		defer u.closeIdle()
	}
	p.endAsking()
	grace, cancel := context.WithTimeout(context.Background(), min(stopGrace, p.cfg.TTL/5))
	defer cancel()
	if srv.Shutdown(grace) != nil {
		srv.Close()
	}
	p.mu.Lock()
	p.stopping = true
	p.mu.Unlock()
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		p.calls.Wait()
	}()
	select {
	case <-ended:
		return
	case <-grace.Done():
	}
	p.endCalls()
	<-ended
}

// enter counts one more call that stop waits for, until p.calls.Done. It returns false if the
// proxy is stopping.
func (p *Proxy) enter() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.stopping {
		p.calls.Add(1)
	}
	return !p.stopping
}

// BaseURLs names what a holder may call: provider to URL.
func (p *Proxy) BaseURLs(key ownership.Key) map[string]string {
	p.mu.Lock()
	address := p.address
	p.mu.Unlock()
	of := p.cfg.Gate.Term(key).Scope
	out := make(map[string]string, len(p.providers))
	for name, u := range p.providers {
		if !u.provider.Scopes.Admit(of) {
			continue
		}
		out[name] = "http://" + address + basePath(key, name)
	}
	return out
}

// basePath is where the proxy has a provider for a hold.
func basePath(key ownership.Key, provider string) string {
	return "/h/" + key.Secret() + "/" + provider
}

// Address is where Serve listens; empty before.
func (p *Proxy) Address() string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.address
}

// call is one request that came in, classified.
type call struct {
	key      ownership.Key
	upstream *upstream
	base     string // path at which the caller has the provider
	path     string // escaped, below the provider
	named    string // the Host of an intercepted request; else empty
	op       route.Operation
}

// ServeHTTP implements http.Handler.
func (p *Proxy) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	c, refused := p.classify(r)
	if refused != nil {
		p.refuse(w, r, c, refused)
		return
	}
	if c.op.Fenced() && c.op.Kind == route.Mutation {
		p.mutate(w, r, c)
		return
	}
	p.read(w, r, c)
}

// classify refuses what is not addressed to us in one unmistakable way, and
// finds the operation.
func (p *Proxy) classify(r *http.Request) (call, *gate.Refusal) {
	var c call
	if refused := p.addressed(r); refused != nil {
		return c, refused
	}
	secret, name, base, path, ok := place(r)
	if !ok {
		return c, bad("the path must read /h/<hold key>/<provider>/...")
	}
	key, err := ownership.ParseKey(secret)
	if err != nil {
		return c, &gate.Refusal{Code: gate.CodeNoHold, Detail: "this sidecar has no hold with this key: acquire the scope first"}
	}
	if !p.belongs(r, key) {
		key = ownership.Key{} // which no hold has: the answer is that to a wrong key
	}
	c.key, c.base, c.path = key, base, path
	if c.upstream = p.providers[name]; c.upstream == nil {
		return c, &gate.Refusal{Code: gate.CodeRouteDenied, Detail: fmt.Sprintf("provider %q: is not configured on this sidecar", name)}
	}
	if refused := p.meant(c); refused != nil {
		return c, refused
	}
	if refused := keyless(r, path, secret); refused != nil { // before the path is in an operation's name
		return c, refused
	}
	if _, posing := posed(r); posing {
		if refused := c.intercepted(r); refused != nil {
			return c, refused
		}
	}
	c.op, err = c.upstream.provider.Routes.Classify(route.Request{Method: r.Method, Path: c.path, Query: r.URL.RawQuery, Value: (&preview{r: r}).value})
	if err != nil {
		return c, bad(err.Error())
	}
	return c, wellFormed(r, c.op)
}

// meant refuses a provider that is for other scopes than the hold's.
func (p *Proxy) meant(c call) *gate.Refusal {
	t, provider := p.cfg.Gate.Term(c.key), c.upstream.provider
	if t.Scope.IsZero() || provider.Scopes.Admit(t.Scope) {
		return nil
	}
	return &gate.Refusal{Code: gate.CodeWrongScope, Term: t, Detail: fmt.Sprintf("provider %q: is not for %s", provider.Name, t.Scope)}
}

// split takes the key and the provider off the path.
func split(path string) (key, provider, rest string, ok bool) {
	below, ok := strings.CutPrefix(path, "/h/")
	if !ok {
		return "", "", "", false
	}
	key, below, ok = strings.Cut(below, "/")
	if !ok {
		return "", "", "", false
	}
	provider, rest, _ = strings.Cut(below, "/")
	return key, provider, "/" + rest, provider != ""
}

// target is where a call goes.
func (c call) target(r *http.Request) *url.URL {
	return c.at(c.path, r.URL.RawQuery) // byte for byte: signatures cover it
}
