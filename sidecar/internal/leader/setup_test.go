package leader_test

import (
	"bufio"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"
	"go.uber.org/zap/zaptest"
	"go.uber.org/zap/zaptest/observer"

	"github.com/forgeyard/concurrency/shared/clock/clocktest"
	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/shared/testkit/exectest"
	"github.com/forgeyard/concurrency/sidecar/internal/drain"
	"github.com/forgeyard/concurrency/sidecar/internal/egress/egresstest"
	"github.com/forgeyard/concurrency/sidecar/internal/egress/forward"
	"github.com/forgeyard/concurrency/sidecar/internal/egress/profile"
	"github.com/forgeyard/concurrency/sidecar/internal/egress/proxy"
	"github.com/forgeyard/concurrency/sidecar/internal/egress/proxy/intercept"
	"github.com/forgeyard/concurrency/sidecar/internal/egress/route"
	"github.com/forgeyard/concurrency/sidecar/internal/egress/stale"
	"github.com/forgeyard/concurrency/sidecar/internal/leader"
	"github.com/forgeyard/concurrency/sidecar/internal/sidecartest"
)

const (
	asController  = "FORGEYARD_TEST_CONTROLLER"
	shop          = "acme/custom:shop"
	leases        = "/apis/coordination.k8s.io/v1/namespaces/system/leases"
	pods          = "/api/v1/namespaces/default/pods"
	leaseDuration = 15 * time.Second
	waitTimeout   = 2 * time.Minute
)

func TestMain(m *testing.M) {
	if os.Getenv(asController) != "" {
		runController()
		return
	}
	m.Run()
}

// request is what a controller process is told to send.
type request struct {
	Method, URL, Body string
	Proxy             string // for CONNECT; empty: none
	Roots             []byte
	Fresh             bool // on a new HTTP/1.1 connection
	Shared            bool // on the plain connection that the process shares with its later children

	StartChild   string // in place of a request: the directory with the pipes of a child to start
	AdoptOrphans bool   // in place of a request: become a subreaper
}

type response struct {
	Status                int
	Proto, Body, Location string
	Cause                 string
	PID                   int  // of a new child
	Closes                bool // the server closes the connection
}

// runController sends the requests of its input. It keeps its connections, as client-go does.
func runController() {
	transports := map[string]*http.Transport{}
	family := newFamily()
	for in, out := json.NewDecoder(os.Stdin), json.NewEncoder(os.Stdout); ; {
		var r request
		if in.Decode(&r) != nil {
			return
		}
		if resp, isHandled := family.handleRequest(r); isHandled {
			_ = out.Encode(resp) // the test has ended
			continue
		}
		kind := fmt.Sprint(r.Proxy, r.Fresh, r.Roots)
		if transports[kind] == nil {
			transports[kind] = newTransport(r)
		}
		_ = out.Encode(roundTrip(transports[kind], r)) // the test has ended
	}
}

func newTransport(r request) *http.Transport {
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(r.Roots)
	t := &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}, ForceAttemptHTTP2: !r.Fresh, DisableKeepAlives: r.Fresh}
	if r.Proxy != "" {
		t.Proxy = http.ProxyURL(&url.URL{Scheme: "http", Host: r.Proxy})
	}
	return t
}

func roundTrip(transport *http.Transport, r request) response {
	req, err := http.NewRequest(r.Method, r.URL, strings.NewReader(r.Body))
	if err != nil {
		return response{Body: err.Error()}
	}
	resp, err := transport.RoundTrip(req)
	if err != nil {
		return response{Body: err.Error()}
	}
	return toResponse(resp)
}

func toResponse(resp *http.Response) response {
	defer resp.Body.Close()
	body, _ := io.ReadAll(resp.Body) // the test compares it
	return response{
		Status:   resp.StatusCode,
		Proto:    resp.Proto,
		Body:     string(body),
		Location: resp.Header.Get("Location"),
		Cause:    resp.Header.Get(proxy.HeaderCause),
		Closes:   resp.Close,
	}
}

// controller is a process of its own.
type controller struct {
	*fixture
	identity string
	pid      int
	cmd      *exec.Cmd // nil for a descendant
	in       io.Writer
	out      *bufio.Reader
}

func (f *fixture) startController(identity string) *controller {
	exectest.SkipIfShort(f.t)
	cmd := exec.Command(os.Args[0])
	cmd.Env = append(os.Environ(), asController+"=1")
	in, err := cmd.StdinPipe()
	require.NoError(f.t, err)
	out, err := cmd.StdoutPipe()
	require.NoError(f.t, err)
	require.NoError(f.t, cmd.Start())
	c := &controller{fixture: f, identity: identity, pid: cmd.Process.Pid, cmd: cmd, in: in, out: bufio.NewReader(out)}
	f.t.Cleanup(c.kill)
	return c
}

func (c *controller) kill() {
	_ = c.cmd.Process.Kill() // it may have ended
	_ = c.cmd.Wait()
}

// begin returns a function that waits for the response.
func (c *controller) begin(r request) func() response {
	if strings.HasPrefix(r.URL, "/") {
		r.URL = "https://" + c.settings.Listen + r.URL
	}
	r.Roots = c.roots
	require.NoError(c.t, json.NewEncoder(c.in).Encode(r))
	return func() (resp response) {
		line, err := c.out.ReadBytes('\n')
		require.NoError(c.t, err)
		require.NoError(c.t, json.Unmarshal(line, &resp))
		return resp
	}
}

func (c *controller) send(r request) response { return c.begin(r)() }

func leaseRequest(identity string) request {
	return request{Method: "PUT", URL: leases + "/shop", Body: fmt.Sprintf(`{"spec": {"holderIdentity": %q, "leaseDurationSeconds": 15}}`, identity)}
}

func (c *controller) renew() response { return c.send(leaseRequest(c.identity)) }

func (c *controller) createPod() response {
	return c.send(request{Method: "POST", URL: pods, Body: "{}"})
}

// lead retries as a standby does, and returns the token of a write.
func (c *controller) lead() string {
	c.t.Helper()
	require.EventuallyWithT(c.t, func(t *assert.CollectT) {
		resp := c.renew()
		require.Equal(t, http.StatusOK, resp.Status, resp.Body)
	}, waitTimeout, 10*time.Millisecond)
	return c.requireToken(c.createPod())
}

// fixture is a sidecar with a provider that responds with the fencing token of each request. Only
// the election has the manual clock.
type fixture struct {
	t        *testing.T
	sidecar  *sidecartest.Sidecar
	clock    *clocktest.Manual
	scope    scope.Scope
	settings leader.Settings
	private  string
	provider *httptest.Server
	roots    []byte
	stale    *stale.Counter
	entrance *drain.Entrance
	logs     *observer.ObservedLogs
	stop     func()

	clusterCAFile string // empty: none

	mu   sync.Mutex
	next http.HandlerFunc // handles the next request in place of the provider
}

func setup(t *testing.T) *fixture { return setupWith(t, sidecartest.Options{}) }

func setupWith(t *testing.T, opts sidecartest.Options) *fixture {
	t.Parallel()
	return newFixture(t, opts)
}

func newFixture(t *testing.T, opts sidecartest.Options) *fixture {
	f := &fixture{t: t, sidecar: sidecartest.Start(t, opts), clock: clocktest.New(time.Now()), private: t.TempDir()}
	f.stale = stale.NewCounter()
	var err error
	f.scope, err = scope.Parse(shop)
	require.NoError(t, err)
	host := fmt.Sprintf("127.%d.%d.%d", 1+rand.N(254), rand.N(256), 1+rand.N(254)) // no other test takes its ports during a restart
	f.settings = leader.Settings{
		Lease:       "system/shop",
		Scope:       shop,
		Listen:      host + ":6444",
		ProxyListen: host + ":6445",
		Dir:         t.TempDir(),
		Standby:     []leader.StandbyRoute{{Methods: []string{"POST"}, Path: "/api/v1/namespaces/*/events"}},
	}
	f.provider = httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		f.mu.Lock()
		handle := f.next
		f.next = nil
		f.mu.Unlock()
		if handle != nil {
			handle(w, r)
		}
		fmt.Fprint(w, "token "+r.Header.Get(proxy.HeaderToken))
	}))
	f.provider.TLS = &tls.Config{NextProtos: []string{"h2", "http/1.1"}}
	f.provider.StartTLS()
	t.Cleanup(f.provider.Close)
	f.serve()
	t.Cleanup(func() { f.stop() })
	return f
}

func (f *fixture) handleNext(h http.HandlerFunc) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.next = h
}

// beginDelayed returns when the request has reached the provider, which responds when finish is called.
func (c *controller) beginDelayed(r request) (finish func() response) {
	arrived, proceed := make(chan struct{}), make(chan struct{})
	c.handleNext(func(http.ResponseWriter, *http.Request) {
		close(arrived)
		select {
		case <-proceed:
		case <-c.t.Context().Done():
		}
	})
	wait := c.begin(r)
	<-arrived
	return func() response {
		close(proceed)
		return wait()
	}
}

// newProviders returns the API server, a cloud, and a provider of another scope.
func (f *fixture) newProviders() []proxy.Provider {
	address, err := url.Parse(f.provider.URL)
	require.NoError(f.t, err)
	roots := x509.NewCertPool()
	roots.AddCert(f.provider.Certificate())
	known, err := profile.Load("kubernetes")
	require.NoError(f.t, err)
	routes, err := route.Compile(known.Routes)
	require.NoError(f.t, err)
	hooks, err := route.Compile([]route.Route{{Name: "notify", Methods: []string{"POST"}, Path: "/hooks/*", Kind: route.Mutation, Safety: effect.ManualOnly}})
	require.NoError(f.t, err)
	foreign, err := scope.ParsePattern("acme/custom:other")
	require.NoError(f.t, err)
	return []proxy.Provider{
		{Name: "cluster", URL: address, Roots: roots, Routes: routes},
		{Name: "cloud", URL: address, Roots: roots, Aliases: []*url.URL{{Scheme: "https", Host: "cloud.test"}}, Routes: hooks, OwnRoutes: []string{"notify"}},
		{Name: "foreign", URL: address, Roots: roots, Scopes: scope.Patterns{foreign}},
	}
}

func (f *fixture) serve() {
	t, s := f.t, f.sidecar
	observed, logs := observer.New(zap.InfoLevel)
	f.logs = logs
	log := zap.New(zapcore.NewTee(observed, zaptest.NewLogger(t).Core()))
	ttl := sidecartest.Lasting().TTL
	deliveries := egresstest.NewDeliveries(s.Gate)
	p, err := proxy.New(proxy.Config{
		Deliveries: deliveries,
		Providers:  f.newProviders(),
		Gate:       s.Gate,
		Journal:    s.Journal,
		Confirmer:  s.Keeper,
		Clock:      s.Clock,
		Log:        log,
		Registerer: prometheus.NewRegistry(),
		TTL:        ttl,
		Stale:      f.stale,
	})
	require.NoError(t, err)
	ca, err := intercept.Open(filepath.Join(f.private, "interception.pem"), []string{"cloud.test"}, s.Clock)
	require.NoError(t, err)
	forwarder, err := forward.New(forward.Config{
		Deliveries: deliveries,
		Providers: []forward.Provider{
			{Name: "cloud", URL: "connect://cloud.test:443", Take: p.InterceptHandler("cloud", ca.TLS("cloud.test"))},
			{Name: "raw", URL: "connect://" + f.provider.Listener.Addr().String(), Networks: []netip.Prefix{netip.MustParsePrefix("127.0.0.0/8")}},
		},
		Gate:       s.Gate,
		Journal:    s.Journal,
		Confirmer:  s.Keeper,
		Clock:      s.Clock,
		Log:        log,
		Registerer: prometheus.NewRegistry(),
		TTL:        ttl,
		Dir:        t.TempDir(),
		Stale:      f.stale,
	})
	require.NoError(t, err)
	f.entrance = drain.NewEntrance(f.clock)
	server, err := leader.Open(leader.Config{
		Entrance:      f.entrance,
		Settings:      f.settings,
		Provider:      "cluster",
		CAFile:        filepath.Join(f.private, "ca.pem"),
		Keeper:        s.Keeper,
		Gate:          s.Gate,
		StateFile:     f.stateFile(),
		ClusterCAFile: f.clusterCAFile,
		Proxy:         p,
		Forwarder:     forwarder,
		Interception:  ca,
		Listen:        net.Listen,
		Clock:         f.clock,
		Log:           log,
	})
	require.NoError(t, err)
	own, err := os.ReadFile(filepath.Join(f.settings.Dir, "ca.crt"))
	require.NoError(t, err)
	f.roots = slices.Concat(own, ca.Certificate(), pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: f.provider.Certificate().Raw}))
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { assert.NoError(t, server.Serve(ctx)) })
	running.Go(func() { assert.NoError(t, p.Serve(ctx, l)) })
	running.Go(func() { assert.NoError(t, forwarder.Serve(ctx)) })
	f.stop = func() {
		cancel()
		running.Wait()
	}
}

func (f *fixture) stateFile() string { return filepath.Join(f.private, "state.json") }

func (f *fixture) restart() {
	f.stop()
	f.sidecar.Stop()
	f.sidecar.Run()
	f.serve()
}

// findLease returns the only lease that the authority has for the scope.
func (f *fixture) findLease() lease.Lease {
	var held []lease.Lease
	f.sidecar.Authority.AsOperator(func(o sidecartest.Operator) { held = o.ListLeases(f.scope) })
	require.Len(f.t, held, 1)
	return held[0]
}

// holder returns the holder that the authority has for the scope, or "".
func (f *fixture) holder() (holder string) {
	f.sidecar.Authority.AsOperator(func(o sidecartest.Operator) {
		for _, l := range o.ListLeases(f.scope) {
			holder = l.Holder.String()
		}
	})
	return holder
}

func (f *fixture) awaitFree() {
	f.t.Helper()
	require.Eventually(f.t, func() bool { return f.holder() == "" }, waitTimeout, 5*time.Millisecond, "the scope is not released")
}

func (f *fixture) requireToken(r response) string {
	f.t.Helper()
	require.Regexp(f.t, `^token \d+$`, r.Body)
	return r.Body
}

func (f *fixture) requireRefusal(r response, status int, text string) {
	f.t.Helper()
	require.Equal(f.t, status, r.Status, r.Body)
	require.Contains(f.t, r.Body, text)
}
