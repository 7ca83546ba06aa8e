package doctor

import (
	"fmt"

	"github.com/forgeyard/concurrency/shared/domain"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
)

// check is one pure function over the facts. Users' alerts and scripts depend on its id.
type check struct {
	id, title string
	run       func(*facts) verdict
}

const versionsCheck = "versions"

// checks lists all checks, in the order of a report.
func checks() []check {
	return []check{
		{"store", "The store answers", checkStore},
		{"two-owners", "No scope has two owners", onRecords(checkOwners)},
		{"epochs", "No epoch went backwards", onRecords(checkEpochs)},
		{"unreconciled", "No expired lease waits for a person", onRecords(checkUnreconciled)},
		{"unknown-calls", "Every call has a known outcome", onRecords(checkCalls)},
		{"unknown-keys", "Every idempotency key has a known outcome", onRecords(checkKeys)},
		{"audit-chain", "The audit log is unbroken", checkAudit},
		{"orphaned-reservations", "No reservation is orphaned", onRecords(checkReservations)},
		{"orphaned-waiters", "No waiting request is orphaned", onRecords(checkWaiters)},
		{"long-wait", "No request has waited too long", onRecords(checkLongWaits)},
		{"growing-queue", "No queue keeps growing", onRecords(checkGrowth)},
		{"renewals", "Nodes renew in time", onRecords(checkRenewals)},
		{"clocks", "The clocks agree", checkClocks},
		{"idempotency-store", "The idempotency store answers in time", checkKeyStore},
		{"durability", "A commit survives a power loss", onDatabase(checkDurability)},
		{"standby", "A commit survives a failover", onDatabase(checkStandby)},
		{"vacuum", "The database removes old rows", onDatabase(checkVacuum)},
		{"disk", "The store has room", onDatabase(checkDisks)},
		{"notifications", "Replicas hear each other", checkNotifications},
		{versionsCheck, "The versions fit together", checkVersions},
		{"certificates", "No certificate expires soon", checkCertificates},
		{"domains", "The domains of this site are open", onSites(checkDomains)},
		{"handovers", "No handover is stuck", onSites(checkHandovers)},
		{"sites", "The sites that share domains are heard", onSites(checkPartners)},
		{"generations", "The generations of the domains are in order", onSites(checkGenerations)},
		{"site-memory", "The domains survive a restore", onSites(checkSiteMemory)},
	}
}

// IDs lists the ids of all checks.
func IDs() []string {
	var out []string
	for _, c := range checks() {
		out = append(out, c.id)
	}
	return out
}

func onRecords(run func(*facts) verdict) func(*facts) verdict {
	return func(f *facts) verdict {
		if f.recordsErr != nil {
			return verdict{err: f.recordsErr}
		}
		return run(f)
	}
}

func onDatabase(run func(*facts) verdict) func(*facts) verdict {
	return func(f *facts) verdict {
		if f.databaseErr != nil {
			return verdict{err: f.databaseErr}
		}
		return run(f)
	}
}

// verdict is what a check found, before it is limited to what one person reads.
type verdict struct {
	findings []finding
	summary  string // what the check looked at
	public   bool   // the summary counts nothing that belongs to a tenant
	err      error  // why the check, or a part of it, could not run
}

// finding is a Finding with those who may read it. Without a scope, a domain, a node or a tenant it is
// about the authority itself, and every reader sees it.
type finding struct {
	Finding
	on      scope.Scope
	in      domain.Pattern // the reader needs a part of it
	tenants []string       // of a node: the reader needs a part of one of them
	keysOf  string         // a tenant: the reader needs all of it
	cause   error          // only a reader of every tenant sees it
}

// add notes a finding about the authority itself. The caller completes it with the methods of finding.
func (v *verdict) add(s Severity, format string, args ...any) *finding {
	v.findings = append(v.findings, finding{Finding: Finding{Severity: s, Evidence: fmt.Sprintf(format, args...)}})
	return &v.findings[len(v.findings)-1]
}

func (f *finding) ofScope(s scope.Scope) *finding {
	f.on, f.Scope = s, s.String()
	return f
}

func (f *finding) ofDomain(p domain.Pattern) *finding {
	f.in = p
	return f
}

func (f *finding) ofNode(s lease.Session) *finding {
	f.tenants, f.Node = s.Tenants, s.Node
	return f
}

func (f *finding) because(err error) *finding {
	f.cause = err
	return f
}

func (f *finding) next(advice, command string) { f.Advice, f.Command = advice, command }

// The commands that several checks name.
const (
	cli     = "forgeyard concurrency "
	config  = " -c /etc/forgeyard/authority.yaml"
	restart = "systemctl restart forgeyard-authority"
)

func explain(s scope.Scope) string  { return cli + "explain " + s.String() }
func evidence(s scope.Scope) string { return cli + "evidence " + s.String() }
