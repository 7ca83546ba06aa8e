package forward

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/tracing"
	"github.com/forgeyard/concurrency/sidecar/gate"
	"github.com/forgeyard/concurrency/sidecar/internal/egress"
	"github.com/forgeyard/concurrency/sidecar/internal/process/watchdog"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// Journal is the record that the forwarder needs.
type Journal interface {
	egress.Journal
}

// Config is what a Forwarder needs.
type Config struct {
	Node       string
	Providers  []Provider
	Gate       *gate.Gate
	Journal    Journal
	Confirmer  egress.Confirmer
	Clock      clock.Clock
	Log        *zap.Logger
	Tracer     *tracing.Tracer // nil: off
	Registerer prometheus.Registerer
	Standstill *watchdog.Switch // nil: none
	TTL        time.Duration    // of the session: the wait for a confirmation stays below it
	Dir        string           // private; for the sockets of unix providers

	Listen func(network, address string) (net.Listener, error) // nil: net.Listen
}

// Forwarder gives each hold listeners of its own. Use New, then Serve.
type Forwarder struct {
	cfg     Config
	effects egress.Effects
	running sync.WaitGroup
	ending  context.Context // connections are asked to end
	end     context.CancelFunc

	mu       sync.Mutex
	doors    map[ownership.Key]doors
	stopping bool // no connection is taken any more
}

// doors are the listeners of one hold.
type doors struct {
	raw       []net.Listener    // whose callers cannot be told why they are refused
	answering []net.Listener    // whose callers speak HTTP
	addresses map[string]string // by provider; nil after the cut
}

// New checks the configuration and removes the sockets of a former process.
func New(cfg Config) (*Forwarder, error) {
	var errs []error
	for i, p := range cfg.Providers {
		if err := p.Validate(); err != nil {
			errs = append(errs, fmt.Errorf("providers[%d].%w", i, err))
		}
	}
	f := &Forwarder{
		cfg: cfg, doors: map[ownership.Key]doors{}, effects: egress.Effects{
			Intents: egress.Intents{Node: cfg.Node, Journal: cfg.Journal, Confirmer: cfg.Confirmer, Log: cfg.Log, Tracer: cfg.Tracer, TTL: cfg.TTL},
			Clock:   cfg.Clock, Metrics: newMetrics(cfg.Registerer),
		},
	}
	if cfg.Listen == nil {
		f.cfg.Listen = net.Listen
	}
	f.ending, f.end = context.WithCancel(context.Background())
	if len(cfg.Providers) > 0 {
		errs = append(errs, os.RemoveAll(cfg.Dir), os.MkdirAll(cfg.Dir, 0o700))
	}
	return f, errors.Join(errs...)
}

// Serve answers until ctx ends; then it asks the connections to end, cuts
// those that do not, and returns when each has its outcome.
func (f *Forwarder) Serve(ctx context.Context) error {
	for key := range f.cfg.Gate.View().Holds { // of the process before this one
		f.Addresses(key)
	}
	<-ctx.Done()
	f.mu.Lock()
	f.stopping = true
	open := f.doors
	f.doors = map[ownership.Key]doors{}
	f.mu.Unlock()
	for _, d := range open {
		d.close()
	}
	f.end()
	f.running.Wait()
	return nil
}

// Addresses names where a holder reaches each provider: host:port, or the path
// of a socket. The listeners are there when it returns. It returns nil before the
// hold is owned, and after it has ended.
func (f *Forwarder) Addresses(key ownership.Key) map[string]string {
	if len(f.cfg.Providers) == 0 {
		return nil
	}
	f.mu.Lock()
	d, known := f.doors[key]
	t, held := f.held(key)
	if known || !held || f.stopping {
		f.mu.Unlock()
		return maps.Clone(d.addresses)
	}
	d = f.open(t)
	f.doors[key] = d
	f.mu.Unlock()
	f.cfg.Gate.OnForget(key, func() { f.shut(key) })
	f.cfg.Gate.OnCut(key, func() { f.cut(key) })
	if _, held := f.held(key); !held { // it may have been cut and forgotten before
		f.cut(key)
	}
	return maps.Clone(d.addresses)
}

func (f *Forwarder) held(key ownership.Key) (ownership.Term, bool) {
	t := f.cfg.Gate.Term(key)
	return t, t.State == ownership.Owned || t.State == ownership.Uncertain
}

// cut closes the listeners of a hold that has ended. After a loss those for HTTP stay open until
// the gate forgets the hold, so that a client can print why its change is refused.
func (f *Forwarder) cut(key ownership.Key) {
	if f.cfg.Gate.Term(key).State != ownership.Lost {
		f.shut(key)
		return
	}
	f.mu.Lock()
	d, known := f.doors[key]
	if known {
		f.doors[key] = doors{answering: d.answering}
	}
	f.mu.Unlock()
	doors{raw: d.raw}.close()
}

// shut closes the listeners of a hold; connections end by themselves.
func (f *Forwarder) shut(key ownership.Key) {
	f.mu.Lock()
	d := f.doors[key]
	delete(f.doors, key)
	f.mu.Unlock()
	d.close()
}

func (d doors) close() {
	for _, l := range slices.Concat(d.raw, d.answering) {
		l.Close()
	}
}

// open listens for every provider that the scope may use. Those for CONNECT
// requests have one listener together.
func (f *Forwarder) open(t ownership.Term) doors {
	d := doors{addresses: map[string]string{}}
	proxy := way{provider: ProxyName, network: "tcp"}
	for _, p := range f.cfg.Providers {
		if !p.Scopes.Admit(t.Scope) {
			continue
		}
		if p.connects() {
			proxy.targets = append(proxy.targets, p)
			continue
		}
		network, address, err := p.address(t.Scope.Name())
		if err != nil {
			f.noWay(t, p.Name, err)
			continue
		}
		f.door(&d, t, way{provider: p.Name, network: network, address: address, take: p.Take})
	}
	if len(proxy.targets) > 0 {
		f.door(&d, t, proxy)
	}
	return d
}

// door adds one listener.
func (f *Forwarder) door(d *doors, t ownership.Term, w way) {
	l, err := f.listen(w.network, t.Key, w.provider)
	if err != nil {
		f.noWay(t, w.provider, err)
		return
	}
	if w.take != nil || len(w.targets) > 0 {
		d.answering = append(d.answering, l)
	} else {
		d.raw = append(d.raw, l)
	}
	d.addresses[w.provider] = l.Addr().String()
	w.key, w.uid = t.Key, t.UID
	go f.accept(l, w)
}

func (f *Forwarder) noWay(t ownership.Term, provider string, err error) {
	f.cfg.Log.Error("no way to a provider", zap.Stringer("scope", t.Scope), zap.String("node", f.cfg.Node), zap.String("provider", provider), zap.Error(err))
}

// way is the target of one listener's connections, and the user that may use it.
type way struct {
	key              ownership.Key
	uid              uint32
	provider         string
	network, address string
	take             func(ownership.Key, net.Conn) // instead of them

	targets  []Provider // each caller says which one, by CONNECT
	networks []netip.Prefix
	answers  bool // the caller waits for an HTTP answer
}

// acceptPause is between two attempts when this process has no descriptor left.
const acceptPause = 50 * time.Millisecond

func (f *Forwarder) accept(l net.Listener, w way) {
	for {
		c, err := l.Accept()
		switch {
		case err == nil:
			f.start(c.(conn), w)
		case errors.Is(err, net.ErrClosed):
			return
		default:
			f.cfg.Log.Error("accept", zap.String("node", f.cfg.Node), zap.String("provider", w.provider), zap.Error(err))
			<-f.cfg.Clock.NewTimer(acceptPause).C()
		}
	}
}

// start serves a connection beside the listener, unless the sidecar stops.
func (f *Forwarder) start(c conn, w way) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.stopping {
		reset(c)
		return
	}
	f.running.Go(func() { f.serve(c, w) })
}
