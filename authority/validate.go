package authority

import (
	"net"
	"os"
	"path/filepath"
	"time"

	"github.com/forgeyard/concurrency/authority/internal/join"
	"github.com/forgeyard/concurrency/authority/internal/replica"
	"github.com/forgeyard/concurrency/authority/internal/webhook"
	"github.com/forgeyard/concurrency/shared/conffile"
	"github.com/forgeyard/concurrency/shared/identity"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/telemetry"
)

// Validate reports everything that is wrong, each with its field path and the
// values that contradict each other.
func (c Config) Validate() error {
	var p conffile.Problems
	c.Store.validate(&p)
	c.Listen.validate(&p)
	c.TLS.validate(&p)
	checkFileExists(&p, "receipt_key_file", c.ReceiptKeyFile)
	if _, err := c.Signing.loadSigner(); err != nil {
		p.Addf("signing.key_file", "%q: %v", c.Signing.KeyFile, err)
	}
	checkAtLeast(&p, "signing.life", c.Signing.Life, time.Minute)
	c.Site.validate(&p)
	validateTiming(c.Timing, &p)
	c.validatePolicy(&p)
	c.readRoles(&p)
	c.validateJoin(&p)
	addProblems(&p, "", c.Quotas.Problems())
	c.parseDevices(&p)
	webhook.LoadEndpoints(c.Webhooks, &p)
	checkAtLeast(&p, "retention.commands", c.Retention.Commands, time.Hour)
	checkAtLeast(&p, "retention.ended", c.Retention.Ended, c.Retention.Commands)
	checkAtLeast(&p, "retention.audit", c.Retention.Audit, c.Retention.Ended)
	c.Dashboard.validate(&p)
	validateDoctor(c.Doctor.WithDefaults(), &p)
	c.Tracing.Validate(&p)
	if _, err := telemetry.NewLogger(c.Log.Level, c.Log.Format); err != nil {
		p.Addf("log", "%s", err)
	}
	return p.Err()
}

func (s StoreConfig) validate(p *conffile.Problems) {
	if s.Failover != "" && (s.Failover != losslessFailover || s.Kind != StorePostgres) {
		p.Addf("store.failover", "%q: must be left out, or be %s with the store postgres", s.Failover, losslessFailover)
	}
	switch s.Kind {
	case StoreSQLite:
		if s.Path == "" {
			p.Addf("store.path", "\"\": must name the file of the embedded store")
		}
		if s.MemoryPath == "" {
			p.Addf("store.memory_path", "\"\": must name the restore marker file, in another directory than store.path")
			return
		}
		if filepath.Dir(s.Path) == filepath.Dir(s.MemoryPath) {
			p.Addf("store.memory_path", "%q: must lie in another directory than store.path %q, so that one copy or restore does not take both", s.MemoryPath, s.Path)
		}
	case StorePostgres:
		if s.URL == "" {
			p.Addf("store.url", "\"\": must be a postgres:// address")
		}
		if s.MaxConns < 2 {
			p.Addf("store.max_conns", "%d: must be at least 2: commands and heartbeats have a connection each", s.MaxConns)
		}
	default:
		p.Addf("store.kind", "%q: must be sqlite or postgres", s.Kind)
	}
}

func (l ListenConfig) validate(p *conffile.Problems) {
	for _, a := range []struct{ path, addr string }{
		{"listen.nodes", l.Nodes}, {"listen.people", l.People}, {"listen.ops", l.Ops},
	} {
		if _, _, err := net.SplitHostPort(a.addr); err != nil {
			p.Addf(a.path, "%q: must be host:port", a.addr)
		}
	}
}

func (t TLSConfig) validate(p *conffile.Problems) {
	checkFileExists(p, "tls.certificate", t.Certificate)
	checkFileExists(p, "tls.key", t.Key)
	checkFileExists(p, "tls.ca", t.CA)
	if t.NodeCAKey != "" {
		if _, err := identity.LoadCAFiles(t.CA, t.NodeCAKey, t.TrustDomain); err != nil {
			p.Addf("tls.node_ca_key", "%q with tls.ca %q: %v", t.NodeCAKey, t.CA, err)
		}
	}
	if t.TrustDomain == "" {
		p.Addf("tls.trust_domain", "\"\": must not be empty")
	}
	checkAtLeast(p, "tls.node_certificate_life", t.NodeLife, time.Hour)
}

func validateTiming(t TimingConfig, p *conffile.Problems) {
	checkAtLeast(p, "timing.max_ttl", t.MaxTTL, lease.TTLFloor)
	checkAtLeast(p, "timing.interval", t.Interval, time.Second)
	checkAtLeast(p, "timing.sweep", t.Sweep, 10*time.Millisecond)
	checkAtLeast(p, "timing.lock_delay", t.LockDelay, 400*time.Millisecond)
	checkAtLeast(p, "timing.sweep_grace", t.SweepGrace, 0)
	checkAtLeast(p, "timing.aging", t.Aging, 0)
	if t.Sweep >= t.Interval {
		p.Addf("timing.sweep", "%s: must be below timing.interval %s: an idle authority commits once a sweep", t.Sweep, t.Interval)
	}
}

func (c Config) validateJoin(p *conffile.Problems) {
	addProblems(p, "", join.Problems(c.Join, c.TLS.NodeLife))
	if len(c.Join) > 0 && c.TLS.NodeCAKey == "" {
		p.Addf("join", "needs tls.node_ca_key, with which the authority issues the certificates of nodes")
	}
}

// ValidatePolicy checks the policies alone, as somebody who writes them has neither
// the certificates nor the keys of the server.
func (c Config) ValidatePolicy() error {
	var p conffile.Problems
	c.validatePolicy(&p)
	return p.Err()
}

func (c Config) validatePolicy(p *conffile.Problems) {
	for _, problem := range replica.PolicyProblems(c.Policy, c.Timing) {
		p.Addf(problem.Path, "%s", problem.Text)
	}
}

func checkFileExists(p *conffile.Problems, path, file string) {
	if file == "" {
		p.Addf(path, "\"\": must name a file")
		return
	}
	if _, err := os.Stat(file); err != nil {
		p.Addf(path, "%q: %v", file, err)
	}
}

func checkAtLeast(p *conffile.Problems, path string, d, least time.Duration) {
	if d < least {
		p.Addf(path, "%s: must be at least %s", d, least)
	}
}
