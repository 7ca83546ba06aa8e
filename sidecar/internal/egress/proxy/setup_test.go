package proxy_test

import (
	"bufio"
	"cmp"
	"context"
	"crypto/x509"
	"io"
	"net"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"
	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"
	"go.uber.org/zap/zaptest/observer"

	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/sidecar/gate"
	"github.com/forgeyard/concurrency/sidecar/internal/egress"
	"github.com/forgeyard/concurrency/sidecar/internal/egress/egresstest"
	"github.com/forgeyard/concurrency/sidecar/internal/egress/proxy"
	"github.com/forgeyard/concurrency/sidecar/internal/egress/proxy/errorform"
	"github.com/forgeyard/concurrency/sidecar/internal/egress/route"
	"github.com/forgeyard/concurrency/sidecar/internal/egress/stale"
	"github.com/forgeyard/concurrency/sidecar/internal/sidecartest"
	"github.com/forgeyard/concurrency/sidecar/journal"
	"github.com/forgeyard/concurrency/sidecar/node"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// patience bounds a wait that must succeed, also on a machine that freezes.
const patience = time.Minute

// bench is one proxy with a real gate, a real journal and one hold.
type bench struct {
	deliveries *egress.Deliveries
	t          testing.TB
	gate       *gate.Gate
	journal    *journal.Journal
	file       string // of the journal
	proxy      *proxy.Proxy
	hold       node.Entry
	addr       string
	logs       *observer.ObservedLogs
	client     *http.Client
	stop       func() // ends the proxy, and closes the journal

	gateWaits chan struct{} // a call has begun to wait for its hold
}

// options change a bench.
type options struct {
	serveAfter <-chan struct{} // the proxy accepts no connection before it is closed

	commit func(func() error) error
	flush  time.Duration // of the journal
	file   string        // of the journal; empty: a new one
	routes []route.Route
	own    []string // names of the routes that no profile has brought
	limit  time.Duration
	body   int64
	scopes scope.Patterns
	signed []route.Signature
	limits int
	stale  *stale.Counter
	rules  route.Outcomes
	form   errorform.Form // optionsFromProfile leaves it empty, so that requireRefusal finds the problem document
	free   func(*os.File) (int64, error)
	roots  *x509.CertPool // if set, the provider uses TLS
	caFile string
	dial   proxy.DialFunc
	clock  clock.Clock // of the proxy; nil: the system's

	silence proxy.SilenceLimits

	reuseWithin time.Duration
	// aliases are those of the provider "p". more are further providers.
	aliases []*url.URL
	more    []proxy.Provider
	// confirm answers for the authority.
	confirm func(context.Context, ownership.Term, effect.Effect) error
	// signer signs for the authority. If it is set, the provider requires signed tokens.
	signer signerFunc
}

// confirmer is the authority that a test plays.
type confirmer func(context.Context, ownership.Term, effect.Effect) error

func (f confirmer) Confirm(ctx context.Context, t ownership.Term, e effect.Effect) error {
	return f(ctx, t, e)
}

// setup starts a proxy with one provider, named "p", at the address upstream.
func setup(t testing.TB, upstream string, o options) *bench {
	t.Helper()
	core, logs := observer.New(zapcore.DebugLevel)
	log := zap.New(core)
	path := cmp.Or(o.file, filepath.Join(t.TempDir(), "journal.db"))
	j, err := journal.Open(journal.Config{Path: path, Clock: clock.System(), Log: log, Commit: o.commit, FlushEvery: o.flush})
	require.NoError(t, err)
	table, err := route.Compile(o.routes)
	require.NoError(t, err)
	u, err := url.Parse("http://" + upstream)
	require.NoError(t, err)
	if o.roots != nil {
		u.Scheme = "https"
	}
	b := &bench{t: t, journal: j, file: path, logs: logs, gateWaits: make(chan struct{}, 1)}
	b.gate = gate.New(sidecartest.ReportingClock(b.gateWaits))
	provider := proxy.Provider{
		Name:             "p",
		URL:              u,
		Aliases:          o.aliases,
		Routes:           table,
		OwnRoutes:        o.own,
		Scopes:           o.scopes,
		Signed:           o.signed,
		Limits:           o.limits,
		Outcomes:         o.rules,
		Refusals:         o.form,
		Roots:            o.roots,
		CAFile:           o.caFile,
		ReuseWithin:      o.reuseWithin,
		FencingSignature: o.signer != nil,
	}
	b.deliveries = egresstest.NewDeliveries(b.gate)
	b.proxy, err = proxy.New(proxy.Config{
		Deliveries: b.deliveries,
		Node:       "n1",
		Providers:  append([]proxy.Provider{provider}, o.more...),
		Gate:       b.gate,
		Stale:      o.stale,
		Journal:    j,
		Confirmer:  confirmer(o.confirm),
		Signer:     o.signer,
		Clock:      cmp.Or(o.clock, clock.System()),
		Dial:       o.dial,
		Log:        log,
		Registerer: prometheus.NewRegistry(),
		TTL:        15 * time.Second,
		CallLimit:  o.limit,
		BodyLimit:  o.body,
		SpoolDir:   t.TempDir(),
		Free:       o.free,
		Silence:    o.silence,
	})
	require.NoError(t, err)
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	b.addr = l.Addr().String()
	stopped := make(chan struct{})
	ctx, cancel := context.WithCancel(t.Context())
	b.stop = func() {
		cancel()
		<-stopped
		j.Close()
	}
	go func() {
		defer close(stopped)
		if o.serveAfter != nil {
			<-o.serveAfter
		}
		b.proxy.Serve(ctx, l)
	}()
	sc, err := scope.Parse("acme/environment:prod")
	require.NoError(t, err)
	now := clock.System().Boot()
	b.hold = node.Entry{Term: ownership.Term{
		Key:         ownership.NewKey(),
		UID:         uint32(os.Getuid()),
		Scope:       sc,
		Lease:       "L1",
		Epoch:       42,
		State:       ownership.Owned,
		Holder:      lease.Holder{Kind: lease.HolderRun, ID: "r"},
		UncertainAt: now.Add(time.Minute),
		Deadline:    now.Add(2 * time.Minute),
	}}
	b.publishHold(func(*ownership.Term) {})
	b.client = &http.Client{
		Transport:     &http.Transport{DisableCompression: true},
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
	t.Cleanup(func() {
		b.client.CloseIdleConnections()
		b.gate.Cut(b.hold.Term.Key)
		b.stop()
	})
	return b
}

// publishHold publishes a changed copy of the hold to the gate.
func (b *bench) publishHold(change func(*ownership.Term)) {
	e := b.hold
	change(&e.Term)
	b.gate.Publish(e)
}

func (b *bench) proxyURL(path string) string { return "http://" + b.addr + b.proxyPath(path) }

// proxyPath is the request target of a provider's path.
func (b *bench) proxyPath(path string) string { return "/h/" + b.hold.Term.Key.Secret() + "/p" + path }

// sendRequest makes one request and reads the whole response.
func (b *bench) sendRequest(method, path, body string, header ...string) (*http.Response, string) {
	b.t.Helper()
	var r io.Reader
	if body != "" {
		r = strings.NewReader(body)
	}
	req, err := http.NewRequestWithContext(b.t.Context(), method, b.proxyURL(path), r)
	require.NoError(b.t, err)
	for i := 0; i+1 < len(header); i += 2 {
		req.Header.Set(header[i], header[i+1])
	}
	resp, err := b.client.Do(req)
	require.NoError(b.t, err)
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	require.NoError(b.t, err)
	return resp, string(text)
}

// sendRaw sends bytes as they are and returns the response.
func (b *bench) sendRaw(request string) (*http.Response, string) {
	b.t.Helper()
	conn, err := net.Dial("tcp", b.addr)
	require.NoError(b.t, err)
	defer conn.Close()
	require.NoError(b.t, conn.SetDeadline(time.Now().Add(patience)))
	_, err = conn.Write([]byte(request))
	require.NoError(b.t, err)
	resp, err := http.ReadResponse(bufio.NewReader(conn), nil)
	require.NoError(b.t, err)
	text, err := io.ReadAll(resp.Body)
	require.NoError(b.t, err)
	return resp, string(text)
}

// requireRefusal demands a refusal with this code: a status that no SDK retries, no
// Retry-After, and the key nowhere.
func (b *bench) requireRefusal(resp *http.Response, body, code string) {
	b.t.Helper()
	require.Equal(b.t, code, resp.Header.Get(proxy.HeaderRefusal), "%d %s", resp.StatusCode, body)
	require.Contains(b.t, body, `"code":"`+code+`"`)
	require.Equal(b.t, "application/problem+json", resp.Header.Get("Content-Type"))
	require.Empty(b.t, resp.Header.Get("Retry-After"))
	require.NotContains(b.t, body, b.hold.Term.Key.Secret())
	require.NotContains(b.t, []int{408, 409, 425, 429, 500, 503}, resp.StatusCode)
}

// awaitOutcome waits for the outcome of the latest effect that had an intent. It skips refused requests,
// which the journal records with equal times for their start and their outcome.
func (b *bench) awaitOutcome() effect.Effect {
	b.t.Helper()
	require.NoError(b.t, b.journal.WaitSettled(b.t.Context(), "L1"))
	for _, e := range b.journal.List(journal.Filter{}) {
		if !e.StartedAt.Equal(e.SettledAt) {
			return e
		}
	}
	b.t.Fatal("no effect was begun")
	return effect.Effect{}
}

// upstream is a raw TCP server: handle gets each connection.
type upstream struct {
	addr  string
	conns atomic.Int64
}

func startTCPProvider(t testing.TB, handle func(n int64, c *net.TCPConn)) *upstream {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	u := &upstream{addr: l.Addr().String()}
	t.Cleanup(func() { l.Close() })
	go func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			t.Cleanup(func() { c.Close() }) // the reference also keeps the garbage collector from closing it
			n := u.conns.Add(1)
			go handle(n, c.(*net.TCPConn))
		}
	}()
	return u
}

// recorder is an HTTP upstream that keeps what it got.
type recorder struct {
	addr string
	got  chan recordedRequest
}

type recordedRequest struct {
	method, uri, body string
	header            http.Header
	host              string
}

func startRecorder(t testing.TB, answer http.HandlerFunc) *recorder {
	t.Helper()
	r := &recorder{got: make(chan recordedRequest, 256)}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	r.addr = l.Addr().String()
	srv := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, q *http.Request) {
		text, err := io.ReadAll(q.Body)
		if err != nil {
			return
		}
		r.got <- recordedRequest{method: q.Method, uri: q.RequestURI, body: string(text), header: q.Header.Clone(), host: q.Host}
		if answer != nil {
			answer(w, q)
		}
	})}
	go srv.Serve(l)
	t.Cleanup(func() { srv.Close() })
	return r
}

// requireNoRequest demands that the upstream got no request.
func (r *recorder) requireNoRequest(t testing.TB) {
	t.Helper()
	select {
	case got := <-r.got:
		t.Fatalf("the provider got %s %s", got.method, got.uri)
	default:
	}
}
