package sidecar

import (
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/forgeyard/concurrency/shared/host/defaultpath"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/domain"
	"github.com/forgeyard/concurrency/shared/rules/nodehealth"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/shared/telemetry/tracing/otlp"
	"github.com/forgeyard/concurrency/shared/text/conffile"
	"github.com/forgeyard/concurrency/shared/transport/identity"
	"github.com/forgeyard/concurrency/sidecar/internal/egress/forward"
	"github.com/forgeyard/concurrency/sidecar/internal/egress/proxy"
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
	Node          string           `config:"node"`            // name of this node; required
	Place         string           `config:"place"`           // zone, rack or lab, shown with the health of the node
	DataDir       string           `config:"data_dir"`        // private directory of this sidecar. Never copy or share it; required
	Authority     AuthorityConfig  `config:"authority"`       // connection to the authority
	Session       SessionConfig    `config:"session"`         // timeouts of the session that renews all leases of this node
	SettleTimeout time.Duration    `config:"settle_timeout"`  // how long a release waits for a provider that reads nothing, and then for requests in flight before their outcome is unknown
	Local         LocalConfig      `config:"local"`           // local API for jobs
	Proxy         ProxyConfig      `config:"proxy"`           // proxy that fences requests to providers
	Providers     []ProviderConfig `config:"providers"`       // services that jobs reach through the sidecar
	Cleaning      []CleaningConfig `config:"cleaning"`        // reset hooks, which clean a scope after each job
	Ops           OpsConfig        `config:"ops"`             // listener for health checks and metrics
	Log           LogConfig        `config:"log"`             // logging
	Tracing       otlp.Config      `config:"tracing"`         // export of spans over OTLP/HTTP
	ReleaseOnStop bool             `config:"release_on_stop"` // release all leases on SIGTERM, instead of keeping them for a restart
	Job           JobConfig        `config:"job"`             // a sidecar for one job, in a pod or on a hosted runner
	Profiling     bool             `config:"profiling"`       // serve `/debug/pprof/` on `ops.listen`, without authentication
}

// AuthorityConfig says where the authority is and how this node proves itself.
type AuthorityConfig struct {
	Addresses          []string `config:"addresses"`        // host:port of `listen.nodes` of each replica, tried in random order; required
	OperatorAPIAddress string   `config:"people_address"`   // host:port of the operator API, required for enrolment. If its host is in `authority.addresses`, the others are tried at this port too
	Site               string   `config:"site"`             // name of the only site to connect to; default: any
	CAFile             string   `config:"ca_file"`          // PEM file that verifies the authority; required
	JoinTokenFile      string   `config:"join_token_file"`  // file with a join token, or the identity token of a pod or CI job, required for enrolment
	CertificateFile    string   `config:"certificate_file"` // certificate of this node as PEM, instead of enrolment. It is read for each connection
	KeyFile            string   `config:"key_file"`         // private key of `authority.certificate_file`
}

// SessionConfig is the budget of DESIGN 4.6; the lock delay is the authority's.
type SessionConfig struct {
	TTL            time.Duration `config:"ttl"`             // time after the last heartbeat at which the session expires
	Interval       time.Duration `config:"interval"`        // time between heartbeats, below `session.uncertain_after`
	UncertainAfter time.Duration `config:"uncertain_after"` // time without a confirmed heartbeat after which new writes wait, or are rejected if their hold has no grace. With `kill_grace` it must be below `ttl` - `margin`
	KillGrace      time.Duration `config:"kill_grace"`      // time between SIGTERM and the hard deadline, at which a command gets SIGKILL
	Margin         time.Duration `config:"margin"`          // time between the hard deadline and the expiry, at least 500ms. With `timing.lock_delay` it must reach 500ms + `ttl` / 5
	Grace          time.Duration `config:"grace"`           // how long after the hard deadline a run, an acquired lease, a leader, or a hold that asks for it may still resume. With `0s` they end at that deadline
}

// LocalConfig is the local API, which controllers call.
type LocalConfig struct {
	Socket string `config:"socket"` // path of the unix socket; default: `sidecar.sock` in `data_dir`
}

// ProxyConfig is the base-URL listener.
type ProxyConfig struct {
	Listen    string        `config:"listen"`     // loopback host:port of the base URLs. Port 0 picks a free one, which restarts reuse
	CallLimit time.Duration `config:"call_limit"` // timeout for a provider's response, or for the start of a stream
	BodyLimit int64         `config:"body_limit"` // maximum body of a mutation, in bytes
	CAFile    string        `config:"ca_file"`    // file to which the sidecar writes the CA that clients of intercepted providers must trust
}

// OpsConfig is the listener for metrics and readiness; empty: none.
type OpsConfig struct {
	Listen string `config:"listen"` // host:port, without TLS or authentication; default: no listener
}

// LogConfig says what is logged and how.
type LogConfig struct {
	Level  string `config:"level"`  // lowest level that is logged; one of: debug, info, warn, error
	Format string `config:"format"` // format of log lines; one of: json, console
}

// ProviderConfig is one upstream. One that speaks HTTP has routes; raw
// connections go to a tcp:// or unix:// one.
type ProviderConfig struct {
	Name       string        `config:"name"`        // name in base URLs and in `FORGEYARD_URL_<NAME>`; required
	URL        string        `config:"url"`         // address of the service: `http://`, `https://`, `tcp://`, `unix://` or `connect://`; required
	Aliases    []string      `config:"aliases"`     // other URLs that the provider uses for itself in responses
	Scopes     []string      `config:"scopes"`      // patterns of the scopes whose holders may use the provider; default: all
	OwnAddress bool          `config:"own_address"` // give each hold its own host:port for the provider, for clients that take no URL
	OwnSocket  bool          `config:"own_socket"`  // like `own_address`, with a unix socket
	Intercept  bool          `config:"intercept"`   // terminate TLS that arrives through `HTTPS_PROXY` or from a confined job for this host, to fence each request
	Networks   []string      `config:"networks"`    // CIDR ranges to which the names of a `connect://` provider may resolve
	CAFile     string        `config:"ca_file"`     // PEM file that verifies the provider; default: system CAs
	Profile    string        `config:"profile"`     // built-in routes of a known API, such as `kubernetes` or `s3`
	Routes     []route.Route `config:"routes"`      // routes that are matched before those of the profile. The first match decides

	ReadOnly bool `config:"read_only"` // jobs only read at this `tcp://`, `unix://` or `connect://` provider, such as a package mirror. Its connections are not fenced, and never block a scope

	Proxy string `config:"proxy"` // URL of an HTTP proxy through which the sidecar connects to the provider, with CONNECT. It can deliver a write after the end of its lease; default: connect directly

	FencingSignature bool `config:"fencing_signature"` // send signed fencing tokens. The authority needs `signing.key_file`

	ReuseWithin time.Duration `config:"reuse_within"` // let a write that is not safe to retry reuse a connection that has been idle for less than this, at most 5s. If the provider closes it just then, the outcome is unknown; default: no reuse, but 1s for a `leader` whose scope has the policy `free`

	Leader *leader.Settings `config:"leader"` // fence a Kubernetes controller by its Lease. It needs `profile: kubernetes`
}

// DefaultConfig holds the defaults of DESIGN 4.
func DefaultConfig() Config {
	b := lease.DefaultBudget()
	return Config{
		Session: SessionConfig{
			TTL:            b.TTL,
			Interval:       b.Interval,
			UncertainAfter: b.UncertainAfter,
			KillGrace:      b.KillGrace,
			Margin:         b.Margin,
			Grace:          lease.DefaultGrace,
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
		TTL:            c.Session.TTL,
		Interval:       c.Session.Interval,
		UncertainAfter: c.Session.UncertainAfter,
		KillGrace:      c.Session.KillGrace,
		Margin:         c.Session.Margin,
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
	case !given && (a.JoinTokenFile == "" || a.OperatorAPIAddress == ""):
		p.Addf("authority.join_token_file", "%q with people_address %q: without a certificate both are needed to enrol", a.JoinTokenFile, a.OperatorAPIAddress)
	}
}

func (c Config) validateListeners(p *conffile.Problems) {
	host, _, err := net.SplitHostPort(c.Proxy.Listen)
	if ip := net.ParseIP(host); err != nil || (host != "localhost" && (ip == nil || !ip.IsLoopback())) {
		p.Addf("proxy.listen", "%q: must be a loopback address with a port: any client that reaches it with a hold key acts as its holder", c.Proxy.Listen)
	}
	if c.Ops.Listen != "" {
		if _, _, err := net.SplitHostPort(c.Ops.Listen); err != nil {
			p.Addf("ops.listen", "%q: must read host:port", c.Ops.Listen)
		}
	}
	if len(c.Socket()) > defaultpath.MaxSocketPath {
		p.Addf("local.socket", "%q: a socket's path must have at most %d characters", c.Socket(), defaultpath.MaxSocketPath)
	}
}

// Socket returns the path of the local API: local.socket, or sidecar.sock in data_dir.
func (c Config) Socket() string {
	if c.Local.Socket != "" {
		return c.Local.Socket
	}
	return filepath.Join(c.DataDir, "sidecar.sock")
}

// maxPause is how long an outage of the authority can pause a command.
func (c Config) maxPause() time.Duration {
	if c.Session.Grace == 0 {
		return 0
	}
	return c.longestOutage()
}

// longestOutage is how long a hold can last without a renewal, with its grace.
func (c Config) longestOutage() time.Duration { return c.Session.TTL + c.Session.Grace }

// CheckFiles tries what Run will need of the disk, as the user of this process. It
// reports every problem by its field, and changes nothing.
func (c Config) CheckFiles() error {
	var p conffile.Problems
	p.Add("data_dir", conffile.CheckFolder(c.DataDir))
	a := c.Authority
	if a.CertificateFile != "" {
		_, err := identity.LoadPair(a.CertificateFile, a.KeyFile)
		p.Add("authority.certificate_file", err)
	} else if !c.hasDataFile("node.pem") { // enrolled: a join token is spent, and may be gone
		_, err := conffile.ReadSecret(a.JoinTokenFile)
		p.Add("authority.join_token_file", err)
	}
	if a.CertificateFile != "" || !c.hasDataFile("authority-ca.pem") {
		_, err := identity.LoadPool(a.CAFile)
		p.Add("authority.ca_file", err)
	}
	return p.Err()
}

// hasDataFile reports whether an earlier start has left this file in the data directory.
func (c Config) hasDataFile(name string) bool {
	_, err := os.Stat(filepath.Join(c.DataDir, name))
	return err == nil
}

// CheckIneffective returns the settings that are valid and cannot work as they are written. A sidecar
// starts with them, and logs a warning.
func (c Config) CheckIneffective() error {
	var p conffile.Problems
	if c.Proxy.CallLimit == 0 {
		p.AddUnset("proxy.call_limit", "0s", "")
	}
	if c.Proxy.BodyLimit == 0 {
		p.AddUnset("proxy.body_limit", "0", "")
	}
	for i, provider := range c.Providers {
		provider.findIneffective(&p, fmt.Sprintf("providers[%d]", i))
	}
	c.findIneffectiveHooks(&p)
	return p.Err()
}

func (c ProviderConfig) findIneffective(p *conffile.Problems, at string) {
	switch unknown := (forward.Provider{URL: c.URL}).UnknownPlaceholder(); {
	case !c.isRaw() && strings.Contains(c.URL, "{"):
		p.Addf(at+".url", "%q: only tcp:// and unix:// providers have placeholders; use one of those, or write a brace as %%7B", proxy.RedactURL(c.URL))
	case unknown != "":
		p.Addf(at+".url", "%q: %s is not replaced; the placeholders are {name} and {labels.NAME}", proxy.RedactURL(c.URL), unknown)
	}
	if c.Scopes != nil && len(c.Scopes) == 0 {
		p.AddUnset(at+".scopes", "[]", "every holder may use the provider; to admit none, remove it")
	}
	patterns, _ := parseScopePatterns(c.Scopes) // Validate reports the error
	for _, pattern := range patterns {
		p.Add(at+".scopes", scope.CheckMatchable(pattern.String()))
	}
	for i, r := range c.Routes {
		if r.Methods != nil && len(r.Methods) == 0 {
			p.AddUnset(fmt.Sprintf("%s.routes[%d].methods", at, i), "[]", "the route matches every method; list some, or remove the key")
		}
	}
}

var (
	// urlPlaceholder matches a placeholder of provider URLs, but no variable such as ${name} or %{name}.
	urlPlaceholder = regexp.MustCompile(`(?:^|[^$%#@])(\{(?:name|labels\.\w+)\})`)
	// braceProgram matches a program whose arguments have braces of their own.
	braceProgram = regexp.MustCompile(`(?:^|[\s/|;&(])(?:jq|gojq|jaq|yq|[gm]?awk|python[\d.]*|node|perl|ruby|sed|xargs)\s`)
	// quotedText matches what a script passes on literally.
	quotedText = regexp.MustCompile(`'[^']*'`)
)

// findHookPlaceholder returns a placeholder that a command seems to expect to be replaced, or "".
// It skips text in which braces may be the syntax of another language, as in jq '{name}'.
func findHookPlaceholder(command []string) string {
	line := braceProgram.Split(quotedText.ReplaceAllString(strings.Join(command, " "), ""), 2)[0]
	if found := urlPlaceholder.FindStringSubmatch(line); found != nil {
		return found[1]
	}
	return ""
}

func (c Config) findIneffectiveHooks(p *conffile.Problems) {
	var earlier []string
	for i, hook := range c.Cleaning {
		at := fmt.Sprintf("cleaning[%d]", i)
		if found := findHookPlaceholder(hook.Command); found != "" {
			p.Addf(at+".command", "%s is not replaced; a hook finds its scope in $FORGEYARD_SCOPE. If the program needs the braces, move the command into a script", found)
		}
		pattern, err := scope.ParsePattern(hook.Match)
		if err != nil {
			return // Validate reports it
		}
		p.Add(at+".match", scope.CheckMatchable(pattern.String()))
		if first := slices.IndexFunc(earlier, func(e string) bool { return scope.Match(e, pattern.String()) }); first >= 0 {
			p.Addf(at+".match", "%q: never runs, because cleaning[%d] comes first, and its %q matches all of it; put the general hook last", hook.Match, first, earlier[first])
		}
		earlier = append(earlier, pattern.String())
	}
}
