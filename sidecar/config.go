package sidecar

import (
	"errors"
	"fmt"
	"net"
	"path/filepath"
	"time"

	"github.com/forgeyard/concurrency/shared/conffile"
	"github.com/forgeyard/concurrency/shared/domain"
	"github.com/forgeyard/concurrency/shared/identity"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/nodehealth"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/shared/tracing/otlp"
	"github.com/forgeyard/concurrency/sidecar/internal/egress/route"
	"github.com/forgeyard/concurrency/sidecar/internal/leader"
)

// EnvPrefix starts the environment variables of the configuration.
const EnvPrefix = "FORGEYARD_SIDECAR"

// Software is the name of this program. Users and peers see it with the build:
// buildinfo.Software(Software).
const Software = "forgeyard-sidecar"

// Config is the sidecar's configuration, as file, environment and flags give
// it.
type Config struct {
	Node          string           `config:"node"`
	Place         string           `config:"place"`    // for users: the zone, rack or lab; optional
	DataDir       string           `config:"data_dir"` // private; one sidecar has it
	Authority     AuthorityConfig  `config:"authority"`
	Session       SessionConfig    `config:"session"`
	SettleTimeout time.Duration    `config:"settle_timeout"` // for outcomes, before a release says "unknown"
	Local         LocalConfig      `config:"local"`
	Proxy         ProxyConfig      `config:"proxy"`
	Providers     []ProviderConfig `config:"providers"`
	Cleaning      []CleaningConfig `config:"cleaning"`
	Ops           OpsConfig        `config:"ops"`
	Log           LogConfig        `config:"log"`
	Tracing       otlp.Config      `config:"tracing"`
	ReleaseOnStop bool             `config:"release_on_stop"`
	Job           JobConfig        `config:"job"`
	Profiling     bool             `config:"profiling"` // serve /debug/pprof/ at ops.listen
}

// AuthorityConfig says where the authority is and how this node proves itself.
type AuthorityConfig struct {
	Addresses       []string `config:"addresses"`        // host:port of the node listeners of all replicas, tried in turn, in a random order
	PeopleAddress   string   `config:"people_address"`   // host:port of the operator API, for enrolment
	Site            string   `config:"site"`             // the only one to work with; empty: any
	CAFile          string   `config:"ca_file"`          // trusted for the authority
	JoinTokenFile   string   `config:"join_token_file"`  // a join token, or the identity token of a pod or a CI job
	CertificateFile string   `config:"certificate_file"` // given, instead of enrolment
	KeyFile         string   `config:"key_file"`
}

// SessionConfig is the budget of DESIGN 4.6; the lock delay is the authority's.
type SessionConfig struct {
	TTL            time.Duration `config:"ttl"`
	Interval       time.Duration `config:"interval"`
	UncertainAfter time.Duration `config:"uncertain_after"`
	KillGrace      time.Duration `config:"kill_grace"`
	Margin         time.Duration `config:"margin"`
	// Grace is how long after the hard deadline the paused command of `forgeyard run` may still continue.
	Grace time.Duration `config:"grace"`
}

// LocalConfig is the local API, which controllers call.
type LocalConfig struct {
	Socket string `config:"socket"` // default: sidecar.sock in data_dir, which callers of the same user find by themselves
}

// ProxyConfig is the base-URL listener.
type ProxyConfig struct {
	Listen    string        `config:"listen"` // loopback only
	CallLimit time.Duration `config:"call_limit"`
	BodyLimit int64         `config:"body_limit"` // bytes
	// Where the certificate is written that clients of intercepted providers have to
	// trust. It is good for these providers alone.
	CAFile string `config:"ca_file"`
}

// OpsConfig is the listener for metrics and readiness; empty: none.
type OpsConfig struct {
	Listen string `config:"listen"`
}

// LogConfig says what is logged and how.
type LogConfig struct {
	Level  string `config:"level"`
	Format string `config:"format"`
}

// ProviderConfig is one upstream. One that speaks HTTP has routes; raw
// connections go to a tcp:// or unix:// one.
type ProviderConfig struct {
	Name    string   `config:"name"`
	URL     string   `config:"url"`
	Aliases []string `config:"aliases"` // what it calls itself in its responses, where that is not url
	Scopes  []string `config:"scopes"`  // patterns of those that may use it; empty: all
	// Each hold gets an address of its own for it, with nothing in front of the
	// provider's paths: for clients that take a host and no URL.
	OwnAddress bool          `config:"own_address"`
	OwnSocket  bool          `config:"own_socket"` // the same as a unix socket
	Intercept  bool          `config:"intercept"`  // also intercept TLS that comes over HTTPS_PROXY for its hosts, with a certificate of this machine
	Networks   []string      `config:"networks"`   // of a connect:// provider: where its names may lead to
	CAFile     string        `config:"ca_file"`    // empty: the system's roots
	Profile    string        `config:"profile"`    // of package profile: what is known of its operations
	Routes     []route.Route `config:"routes"`     // matched before the profile's

	FencingSignature bool `config:"fencing_signature"` // it accepts only tokens that the authority has signed

	Leader *leader.Settings `config:"leader"` // of profile kubernetes: fences a controller by its Lease
}

// DefaultConfig holds the defaults of DESIGN 4.
func DefaultConfig() Config {
	b := lease.DefaultBudget()
	return Config{
		Session: SessionConfig{
			TTL: b.TTL, Interval: b.Interval, UncertainAfter: b.UncertainAfter, KillGrace: b.KillGrace, Margin: b.Margin,
		},
		SettleTimeout: 30 * time.Second,
		Proxy:         ProxyConfig{Listen: "127.0.0.1:0", CallLimit: 15 * time.Minute, BodyLimit: 1 << 30},
		Job:           JobConfig{StartTimeout: 10 * time.Minute, StopTimeout: 30 * time.Second},
		Log:           LogConfig{Level: "info", Format: "json"},
		Tracing:       otlp.DefaultConfig(),
	}
}

// sessionBudget uses the least lock delay that the budget needs. The authority's own is checked at
// registration.
func (c Config) sessionBudget() lease.Budget {
	b := lease.Budget{
		TTL: c.Session.TTL, Interval: c.Session.Interval, UncertainAfter: c.Session.UncertainAfter,
		KillGrace: c.Session.KillGrace, Margin: c.Session.Margin,
	}
	b.LockDelay = max(lease.MarginFloor+b.TTL/5-b.Margin, 0)
	return b
}

// Validate joins every problem, each with its path and the values.
func (c Config) Validate() error {
	var p conffile.Problems
	if err := (identity.Node{Name: c.nodeName(), Tenants: []string{"any"}}).Validate(); err != nil {
		p.Add("node", err)
	}
	if err := nodehealth.CheckPlace(c.Place); err != nil {
		p.Addf("place", "%q: %v", c.Place, err)
	}
	if c.DataDir == "" {
		p.Addf("data_dir", "must name a private directory")
	}
	p.Add("session", c.sessionBudget().Validate())
	if c.Session.Grace < 0 || c.Session.Grace > lease.MaxGrace {
		p.Addf("session.grace", "%s: must be 0 to %s", c.Session.Grace, lease.MaxGrace)
	}
	if c.SettleTimeout <= 0 {
		p.Addf("settle_timeout", "%s: must be above 0", c.SettleTimeout)
	}
	c.Authority.validate(&p)
	c.Job.validate(&p)
	c.Tracing.Validate(&p)
	c.validateListeners(&p)
	_, err := c.buildProviders()
	p.Add("providers", err)
	c.validateLeaders(&p)
	_, err = c.parseResetHooks()
	p.Add("cleaning", err)
	return p.Err()
}

func (a AuthorityConfig) validate(p *conffile.Problems) {
	if len(a.Addresses) == 0 {
		p.Addf("authority.addresses", "must have at least one host:port")
	}
	for i, addr := range a.Addresses {
		if _, _, err := net.SplitHostPort(addr); err != nil {
			p.Addf(fmt.Sprintf("authority.addresses[%d]", i), "%q: must read host:port", addr)
		}
	}
	if invalid, ok := errors.AsType[*scope.InvalidError](domain.CheckName(a.Site)); ok && a.Site != "" {
		p.Addf("authority.site", "%q: %s", a.Site, invalid.Allowed)
	}
	if a.CAFile == "" {
		p.Addf("authority.ca_file", "must name the PEM file that the authority's certificate is checked against")
	}
	switch given := a.CertificateFile != ""; {
	case given != (a.KeyFile != ""):
		p.Addf("authority.certificate_file", "%q and key_file %q: both or none", a.CertificateFile, a.KeyFile)
	case !given && (a.JoinTokenFile == "" || a.PeopleAddress == ""):
		p.Addf("authority.join_token_file", "%q with people_address %q: without a certificate both are needed to enrol", a.JoinTokenFile, a.PeopleAddress)
	}
}

func (c Config) validateListeners(p *conffile.Problems) {
	host, _, err := net.SplitHostPort(c.Proxy.Listen)
	if ip := net.ParseIP(host); err != nil || (host != "localhost" && (ip == nil || !ip.IsLoopback())) {
		p.Addf("proxy.listen", "%q: must be a loopback address with a port: whoever reaches it and knows a key acts as its holder", c.Proxy.Listen)
	}
	if c.Ops.Listen != "" {
		if _, _, err := net.SplitHostPort(c.Ops.Listen); err != nil {
			p.Addf("ops.listen", "%q: must read host:port", c.Ops.Listen)
		}
	}
	if len(c.Socket()) > maxSocket {
		p.Addf("local.socket", "%q: a socket's path must have at most %d characters", c.Socket(), maxSocket)
	}
}

// maxSocket leaves room in the 107 bytes of a socket's address for the name under which
// it is made.
const maxSocket = 100

// Socket returns the path of the local API: local.socket, or sidecar.sock in data_dir.
func (c Config) Socket() string {
	if c.Local.Socket != "" {
		return c.Local.Socket
	}
	return filepath.Join(c.DataDir, "sidecar.sock")
}
