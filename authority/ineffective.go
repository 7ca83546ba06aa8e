package authority

import (
	"fmt"
	"time"

	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/authority/internal/access"
	"github.com/forgeyard/concurrency/authority/internal/inventory"
	"github.com/forgeyard/concurrency/authority/internal/join"
	"github.com/forgeyard/concurrency/authority/internal/rulecheck"
	"github.com/forgeyard/concurrency/shared/conffile"
	"github.com/forgeyard/concurrency/shared/scope"
)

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
	for i, t := range r.People.Tokens {
		at := fmt.Sprintf("%speople.tokens[%d]", prefix, i)
		findInGrants(at, t.Grants)
		for _, tenant := range t.Tenants {
			if tenant != access.AllTenants {
				p.Add(at+".tenants", scope.CheckTenant(tenant))
			}
		}
	}
	for i, m := range r.People.Users {
		findInGrants(fmt.Sprintf("%speople.users[%d]", prefix, i), m.Grants)
	}
	for i, m := range r.People.Groups {
		findInGrants(fmt.Sprintf("%speople.groups[%d]", prefix, i), m.Grants)
	}
	for i, g := range r.Nodes {
		rulecheck.FindUnmatchable(p, fmt.Sprintf("%snodes[%d].acquire", prefix, i), g.Acquire)
	}
}
