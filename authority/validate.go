package authority

import (
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"time"

	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/authority/internal/admin/rulecheck"
	"github.com/forgeyard/concurrency/authority/internal/auth/access"
	"github.com/forgeyard/concurrency/authority/internal/auth/certs"
	"github.com/forgeyard/concurrency/authority/internal/auth/join"
	"github.com/forgeyard/concurrency/authority/internal/engine/restriction"
	"github.com/forgeyard/concurrency/authority/internal/fleet/inventory"
	"github.com/forgeyard/concurrency/authority/internal/monitor/webhook"
	"github.com/forgeyard/concurrency/authority/internal/replica"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/shared/telemetry"
	"github.com/forgeyard/concurrency/shared/text/conffile"
	"github.com/forgeyard/concurrency/shared/transport/identity"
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
	checkAtLeast(&p, "retention.commands", c.Retention.Commands, restriction.MaxSessionAge)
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
		if s.MarkerPath == "" {
			p.Addf("store.memory_path", "\"\": must name the restore marker file, in another directory than store.path")
			return
		}
		if filepath.Dir(s.Path) == filepath.Dir(s.MarkerPath) {
			p.Addf("store.memory_path", "%q: must lie in another directory than store.path %q, so that one copy or restore does not take both", s.MarkerPath, s.Path)
		}
	case StorePostgres:
		if s.URL == "" {
			p.Addf("store.url", "\"\": must be a postgres:// address")
		}
		if s.configuredMarkerPath() == "" {
			p.Addf("store.memory_path", "\"\": must name the restore marker file of this replica, or a restored database goes unnoticed. "+
				"Choose a file that outlives the process. The systemd unit and the image use %s", packagedMarkerPath)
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
		{"listen.nodes", l.Nodes}, {"listen.people", l.OperatorAPI}, {"listen.ops", l.Ops},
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

// CheckFiles tries what Run will need of the disk, as the user of this process: it
// reads keys and certificates, refuses those that have expired at now, and checks whether
// the embedded store can be written. It reports every problem by its field, and changes nothing.
func (c Config) CheckFiles(now time.Time) error {
	var p conffile.Problems
	for _, cert := range certs.LoadStatic(certs.Config(c.TLS)) {
		p.Add(cert.Field, cert.Check(now))
	}
	if _, err := readReceiptKeys(c.ReceiptKeyFile); err != nil {
		p.Add("receipt_key_file", err)
	}
	if c.Store.Kind == StoreSQLite {
		c.Store.checkFiles(&p)
	}
	return p.Err()
}

// checkFiles follows the first start: only that one makes folders.
func (s StoreConfig) checkFiles(p *conffile.Problems) {
	p.Add("store.path", conffile.CheckFolder(filepath.Dir(s.Path)))
	markerDir := filepath.Dir(s.MarkerPath)
	if _, err := os.Stat(s.Path); err == nil {
		if _, err := os.Stat(markerDir); errors.Is(err, fs.ErrNotExist) {
			p.Addf("store.memory_path", "%s does not exist, although the database does: is a disk not mounted?", markerDir)
			return
		}
		if f, err := os.OpenFile(s.Path, os.O_RDWR, 0); err != nil {
			p.Add("store.path", err)
		} else {
			f.Close()
		}
	}
	p.Add("store.memory_path", conffile.CheckFolder(markerDir))
}

// CheckIneffective returns the settings that are valid and cannot work as they are written. An authority
// starts with them, and logs a warning.
func (c Config) CheckIneffective() error {
	var p conffile.Problems
	c.findUnsetValues(&p)
	c.findUnusedKeys(&p)
	rulecheck.FindInPolicy(&p, c.Policy, c.Timing.MaxTTL)
	rulecheck.FindInQuotas(&p, c.Quotas)
	addProblems(&p, "", join.FindRulesWithoutOwner(c.Join))
	for _, shared := range inventory.FindSharedSerials(c.Devices) {
		p.Addf(shared.Path, "%s", shared.Text)
	}
	c.configuredRoles().findIneffective(&p, "")
	var more roles
	if err := conffile.Load(&more, conffile.Sources{Path: c.RolesFile, Ineffective: &p}); err == nil { // Validate reports the error
		more.findIneffective(&p, "roles_file "+c.RolesFile+": ")
	}
	for i, d := range c.Devices {
		if d.Nodes != nil && len(d.Nodes) == 0 {
			p.AddUnset(fmt.Sprintf("devices[%d].nodes", i), "[]", "every node may use the device; to admit none, use `forgeyard drain`")
		}
	}
	for i, w := range c.Webhooks {
		if w.Events != nil && len(w.Events) == 0 {
			p.AddUnset(fmt.Sprintf("webhooks[%d].events", i), "[]", "every event is sent; to send none, remove the webhook")
		}
		rulecheck.FindUnmatchable(&p, fmt.Sprintf("webhooks[%d].scopes", i), w.Scopes)
	}
	return p.Err()
}

func (c Config) warnOfIneffective(log *zap.Logger) {
	if err := c.CheckIneffective(); err != nil {
		log.Warn(conffile.IneffectiveWarning, zap.Error(err))
	}
}

// findUnsetValues reports the durations for which the authority takes the default in place of a 0.
func (c Config) findUnsetValues(p *conffile.Problems) {
	if c.Timing.Aging == 0 {
		p.AddUnset("timing.aging", "0s", "to turn priorities off, give the policy `max_priority: 0`")
	}
	for _, limit := range []struct {
		key   string
		value time.Duration
	}{
		{"long_wait", c.Doctor.LongWait}, {"queue_window", c.Doctor.QueueWindow}, {"unused_reservation", c.Doctor.UnusedReservation},
		{"certificate", c.Doctor.Certificate}, {"slow_store", c.Doctor.SlowStore}, {"long_transaction", c.Doctor.LongTransaction},
	} {
		if limit.value == 0 {
			p.AddUnset("doctor."+limit.key, "0s", "to turn a check off, list it in doctor.ignore")
		}
	}
}

// findUnusedKeys reports keys that are read only together with another one.
func (c Config) findUnusedKeys(p *conffile.Problems) {
	sqlite, oidc := c.Store.Kind == StoreSQLite, c.Dashboard.OIDC
	for _, key := range []struct {
		path, needs string
		unused      bool
	}{
		{"store.url", "store.kind: postgres", sqlite && c.Store.URL != ""},
		{"store.listen_url", "store.kind: postgres", sqlite && c.Store.ListenURL != ""},
		{"store.path", "store.kind: sqlite", c.Store.Kind == StorePostgres && c.Store.Path != ""},
		{"dashboard.oidc.client_id", "dashboard.oidc.issuer", oidc.Issuer == "" && oidc.ClientID != ""},
		{"dashboard.oidc.trust_email", "dashboard.oidc.issuer", oidc.TrustEmail && oidc.Issuer == ""},
		{"dashboard.oidc.trust_email", "dashboard.oidc.name_claim: email", oidc.TrustEmail && oidc.NameClaim != "" && oidc.NameClaim != "email"},
	} {
		if key.unused {
			p.Addf(key.path, "has no effect without %s; set that, or remove the key", key.needs)
		}
	}
}

func (r roles) findIneffective(p *conffile.Problems, prefix string) {
	findInGrants := func(path string, grants []access.Grant) {
		for i, g := range grants {
			rulecheck.FindUnmatchable(p, fmt.Sprintf("%s.grants[%d].scopes", path, i), g.Scopes)
		}
	}
	for i, t := range r.Operators.Tokens {
		at := fmt.Sprintf("%speople.tokens[%d]", prefix, i)
		findInGrants(at, t.Grants)
		for _, tenant := range t.Tenants {
			if tenant != access.AllTenants {
				p.Add(at+".tenants", scope.CheckTenant(tenant))
			}
		}
	}
	for i, m := range r.Operators.Users {
		findInGrants(fmt.Sprintf("%speople.users[%d]", prefix, i), m.Grants)
	}
	for i, m := range r.Operators.Groups {
		findInGrants(fmt.Sprintf("%speople.groups[%d]", prefix, i), m.Grants)
	}
	for i, g := range r.Nodes {
		rulecheck.FindUnmatchable(p, fmt.Sprintf("%snodes[%d].acquire", prefix, i), g.Acquire)
	}
}
