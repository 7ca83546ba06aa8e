package proxy

import (
	"cmp"
	"crypto/x509"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/shared/tracing"
	"github.com/forgeyard/concurrency/sidecar/gate"
	"github.com/forgeyard/concurrency/sidecar/internal/egress"
	"github.com/forgeyard/concurrency/sidecar/internal/egress/proxy/errorform"
	"github.com/forgeyard/concurrency/sidecar/internal/egress/route"
	"github.com/forgeyard/concurrency/sidecar/internal/egress/stale"
	"github.com/forgeyard/concurrency/sidecar/internal/process/watchdog"
	"github.com/forgeyard/concurrency/sidecar/journal"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// Provider is one upstream.
type Provider struct {
	Name    string
	URL     *url.URL       // http or https; its path is put in front
	Aliases []*url.URL     // other URLs by which it refers to itself in responses
	Scopes  scope.Patterns // the scopes that may use it; empty: all
	Roots   *x509.CertPool
	CAFile  string // the file that Roots was read from; each TLS handshake reads it again
	Routes  route.Table
	Signed  []route.Signature // requests that have one are sent with nothing added
	Limits  int               // the status with which it rejects a request before any work (rate limit); 0: none

	// OwnRoutes are the names of the routes that no profile has brought. Their paths may hold secrets.
	OwnRoutes []string

	Outcomes route.Outcomes // for all its mutations, after those of the route
	Refusals errorform.Form

	HTTPProxy *url.URL // through which it is dialled; nil: directly

	FencingSignature bool // it requires signed tokens

	// ReuseWithin is how long after its last response a connection may carry a mutation of the same
	// hold that is not safe to retry. 0: never, except as mutation.reuseWindow says.
	ReuseWithin time.Duration
}

// describe names the provider in a message to the caller.
func (p Provider) describe() string { return "provider " + p.Name + " at " + p.URL.Host }

// Validate checks the name, the URLs and ReuseWithin.
func (p Provider) Validate() error {
	if p.Name == "" || p.Name != url.PathEscape(p.Name) {
		return fmt.Errorf("name %q: must be a plain path segment", p.Name)
	}
	if err := checkBaseURL(p.URL); err != nil {
		return fmt.Errorf("url %q: %w", RedactURL(p.URL.Redacted()), err)
	}
	if p.ReuseWithin < 0 || p.ReuseWithin > maxIdleAge {
		return fmt.Errorf("reuse_within %s: must be from 0s (off) to %s, such as 100ms", p.ReuseWithin, maxIdleAge)
	}
	for i, alias := range p.Aliases {
		if err := checkBaseURL(alias); err != nil {
			return fmt.Errorf("aliases[%d] %q: %w", i, RedactURL(alias.Redacted()), err)
		}
	}
	return nil
}

func checkBaseURL(u *url.URL) error {
	if u == nil || !isHTTPScheme(u.Scheme) || u.Host == "" {
		return errors.New("must be http:// or https:// with a host")
	}
	port, err := strconv.Atoi(cmp.Or(u.Port(), "80"))
	if err != nil || port < 1 || port > 65535 {
		return errors.New("the port must be a number from 1 to 65535")
	}
	if u.RawQuery != "" || u.Fragment != "" || u.User != nil {
		return errors.New("must have neither user, query nor fragment")
	}
	return nil
}

func isHTTPScheme(scheme string) bool { return scheme == "http" || scheme == "https" }

// Journal is the part of the journal of effects that the proxy needs.
type Journal interface {
	egress.Journal
	Find(scope, provider, key string) (effect.Effect, bool)
	Get(id string) (effect.Effect, bool)
	Prove(e effect.Effect, outcome effect.State, seen string)
	List(f journal.Filter) []effect.Effect
	SetProbePlan(e effect.Effect, plan effect.ProbePlan)
	SaveProbe(e effect.Effect, saved string)
}

var _ Journal = (*journal.Journal)(nil)

type Config struct {
	Node       string
	Providers  []Provider
	Gate       *gate.Gate
	Stale      *stale.Counter // nil: stale writes are not counted
	Journal    Journal
	Confirmer  egress.Confirmer
	Signer     TokenSigner // for providers that require signed tokens
	Clock      clock.Clock
	Log        *zap.Logger
	Tracer     *tracing.Tracer // nil: off
	Registerer prometheus.Registerer
	Watchdog   *watchdog.Watchdog // nil: none
	TTL        time.Duration      // the session's ttl; the wait for a confirmation is shorter
	Pending    *egress.Pending    // counts what a stop waits for; may be nil
	MaxPause   time.Duration      // how long an outage can pause a caller; the timeouts for its requests allow for that
	CallLimit  time.Duration      // timeout for a whole response, or for the start of a stream; default 15 min
	BodyLimit  int64              // largest body of a mutation, in bytes; default 1 GiB
	SpoolDir   string             // for bodies above 1 MiB; default the system's
	Silence    SilenceLimits
	// FindTable returns the providers of a hold, and for the zero key those of new holds. Nil: all have Providers.
	FindTable func(ownership.Key) *Table
	// WrapHandler lets a stop see each request. It may be nil.
	WrapHandler func(http.Handler) http.Handler
	// ServeNamed takes the CONNECT requests of confined jobs. It may be nil.
	ServeNamed http.HandlerFunc
	// CheckTarget rejects a provider whose URL has changed since the lease was granted. It may be nil.
	CheckTarget func(t ownership.Term, provider string) error
	// Free returns the free space in SpoolDir, in bytes. Tests inject faults here. Nil asks the
	// kernel.
	Free func(f *os.File) (int64, error)
	// Dial connects to providers in tests. Its connections must implement syscall.Conn. Nil uses TCP.
	Dial DialFunc
}

func (c Config) withDefaults() Config {
	if c.CallLimit == 0 {
		c.CallLimit = 15 * time.Minute
	}
	if c.BodyLimit == 0 {
		c.BodyLimit = 1 << 30
	}
	if c.Free == nil {
		c.Free = freeDiskSpace
	}
	return c
}

// SilenceLimits say when a connection to a Kubernetes API server counts as dead. client-go finds that out with
// HTTP/2 pings, which end at the sidecar. TCP keepalive does not replace them, because a load balancer answers it.
// Only tests set the fields.
type SilenceLimits struct {
	PingAfter    time.Duration // without a frame from the server
	PingTimeout  time.Duration
	WriteTimeout time.Duration // for a controller's write, whose HTTP/1.1 connection has no pings
}

const (
	defaultPingAfter   = 30 * time.Second // as in client-go
	defaultPingTimeout = 15 * time.Second // as in client-go
	// The API server queues a request for at most 15 s, and ends the write of an object after 34 s.
	defaultWriteTimeout = 50 * time.Second
)

// chooseWriteTimeout returns the timeout of a mutation that is no stream. A controller's write on a silent
// connection would block its worker for all of CallLimit.
func (p *Proxy) chooseWriteTimeout(c call) time.Duration {
	if !c.isFromController || c.isProxiedByAPIServer() {
		return p.cfg.CallLimit
	}
	return min(p.cfg.CallLimit, cmp.Or(p.cfg.Silence.WriteTimeout, defaultWriteTimeout))
}

// isProxiedByAPIServer reports whether the API server passes the call to a pod, service or node, for which it
// sets no timeout. The check of the safety leaves out most writes of an object that happens to be named "proxy".
func (c call) isProxiedByAPIServer() bool {
	return c.op.Safety == effect.ManualOnly && strings.Contains(c.path+"/", "/proxy/")
}

var (
	userInURL  = regexp.MustCompile(`^([^/@]*//)?.*@`)
	queryInURL = regexp.MustCompile(`\?.+`)
)

// RedactURL hides the user, the password and the query of a provider's address: each can be a token.
// The text need not be a valid URL. The path of a socket is returned unchanged.
func RedactURL(text string) string {
	if strings.HasPrefix(text, "unix:///") {
		return text
	}
	return queryInURL.ReplaceAllString(userInURL.ReplaceAllString(text, "${1}xxxxx@"), "?xxxxx")
}
