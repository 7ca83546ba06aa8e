package doctor

import (
	"fmt"
	"strings"
	"time"

	"github.com/dustin/go-humanize"

	"github.com/forgeyard/concurrency/authority/internal/coordinator/operator"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/domain"
	"github.com/forgeyard/concurrency/shared/scope"
)

// check is one pure function over the facts. Users' alerts and scripts depend on its id.
type check struct {
	id, title string
	run       func(*facts) verdict
}

const versionsCheck = "versions"

// allChecks lists all checks, in the order of a report.
func allChecks() []check {
	return []check{
		{"store", "The store responds", checkStore},
		{"two-owners", "No scope has two owners", requireRecords(checkSingleOwner)},
		{"epochs", "No epoch went backwards", requireRecords(checkEpochs)},
		{"unreconciled", "No scope waits for an operator", requireRecords(checkUnreconciled)},
		{"data-loss", "No decision may be lost", requireRecords(checkDataLoss)},
		{"unknown-calls", "Every write has a known outcome", requireRecords(checkUnknownCalls)},
		{"unknown-keys", "Every idempotency key has a known outcome", requireRecords(checkUnknownKeys)},
		{"audit-chain", "The audit log is unbroken", checkAuditChain},
		{"orphaned-reservations", "No reservation is orphaned", requireWrites(requireRecords(checkOrphanedReservations))},
		{"orphaned-waiters", "No waiting request is orphaned", requireWrites(requireRecords(checkOrphanedWaiters))},
		{"long-wait", "No request has waited too long", requireWrites(requireRecords(checkLongWaits))},
		{"growing-queue", "No queue keeps growing", requireWrites(requireRecords(checkQueueGrowth))},
		{"renewals", "Nodes renew in time", requireRecords(checkNodeRenewals)},
		{"clocks", "The clocks agree", checkClocks},
		{"idempotency-store", "The idempotency store responds in time", requireWrites(checkKeyStore)},
		{"durability", "A commit survives a power loss", requireDatabase(checkDurability)},
		{"standby", "A commit survives a failover", requireDatabase(checkPostgresStandby)},
		{"failover", "Jobs with a grace outlast a failover", requireDatabase(checkFailover)},
		{"vacuum", "The database removes old rows", requireDatabase(checkVacuum)},
		{"disk", "The store has free disk space", requireDatabase(checkDisks)},
		{"notifications", "Replicas receive notifications", checkNotifications},
		{versionsCheck, "The versions are compatible", checkVersions},
		{"certificates", "No certificate expires soon", checkCertificates},
		{"webhooks", "Webhooks are delivered", requireWrites(checkWebhooks)},
		{"domains", "The domains of this site are open", requireSites(checkDomains)},
		{"handovers", "No handover is stuck", requireSites(checkHandovers)},
		{"sites", "The sites that share domains are reachable", requireSites(checkPartnersHeard)},
		{"generations", "The generations of the domains are consistent", requireSites(checkGenerations)},
		{"site-memory", "The domains survive a restore", requireSites(checkDomainRestoreMarker)},
		{ReplicasCheck, "Every replica responds", checkReplicas},
		{"resets", "No reset of a device is overdue", requireWrites(requireRecords(checkDeviceResets))},
	}
}

// IDs lists the ids of all checks.
func IDs() []string {
	var out []string
	for _, c := range allChecks() {
		out = append(out, c.id)
	}
	return out
}

func requireRecords(run func(*facts) verdict) func(*facts) verdict {
	return func(f *facts) verdict {
		if f.recordsErr != nil {
			return verdict{err: f.recordsErr}
		}
		return run(f)
	}
}

// requireWrites is for a check that finds work which does not advance. While the store rejects writes, such a
// finding would blame a healthy part.
func requireWrites(run func(*facts) verdict) func(*facts) verdict {
	return func(f *facts) verdict {
		v := run(f)
		if len(v.findings) > 0 && f.rejectsWrites() {
			return verdict{err: errStoreFails}
		}
		return v
	}
}

func requireDatabase(run func(*facts) verdict) func(*facts) verdict {
	return func(f *facts) verdict {
		if f.databaseErr != nil {
			return verdict{err: f.databaseErr}
		}
		return run(f)
	}
}

// verdict is what a check found, before it is limited to what one user reads.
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
	scope   scope.Scope
	domain  domain.Pattern // the reader needs a part of it
	tenants []string       // of a node: the reader needs a part of one of them
	keysOf  string         // a tenant: the reader needs all of it
	cause   error          // only a reader of every tenant sees it

	toReopen *operator.Closure // the command reopens it, so only a reader with that right gets the command
}

// addFinding notes a finding about the authority itself. The caller completes it with the methods of finding.
func (v *verdict) addFinding(s Severity, format string, args ...any) *finding {
	v.findings = append(v.findings, finding{Severity: s, Evidence: fmt.Sprintf(format, args...)})
	return &v.findings[len(v.findings)-1]
}

func (f *finding) withScope(s scope.Scope) *finding {
	f.scope, f.Scope = s, s.String()
	return f
}

func (f *finding) withDomain(p domain.Pattern) *finding {
	f.domain = p
	return f
}

func (f *finding) withNode(s lease.Session) *finding {
	f.tenants, f.Node = s.Tenants, s.Node
	return f
}

func (f *finding) withCause(err error) *finding {
	f.cause = err
	return f
}

func (f *finding) setAdvice(advice, command string) { f.Advice, f.Command = advice, command }

// The commands that several checks name.
const (
	cliPrefix      = "forgeyard "
	restartCommand = "systemctl restart forgeyard-authority"
)

func explainCommand(s scope.Scope) string  { return cliPrefix + "explain " + s.String() }
func evidenceCommand(s scope.Scope) string { return cliPrefix + "evidence " + s.String() }

// formatCount returns a number with its noun: "1 lease", "10,214 leases".
func formatCount(n int, noun string) string {
	if n != 1 {
		noun += "s"
	}
	return humanize.Comma(int64(n)) + " " + noun
}

// formatDuration returns a duration as exactly as a reader needs it: 12ms, 45s, 21m, 3h5m, 12 days.
func formatDuration(d time.Duration) string {
	d = d.Abs()
	switch {
	case d < time.Second:
		return max(d.Round(time.Millisecond), time.Millisecond).String()
	case d < 2*time.Minute:
		return d.Round(time.Second).String()
	case d < 48*time.Hour:
		return strings.Replace(strings.TrimSuffix(d.Round(time.Minute).String(), "0s"), "h0m", "h", 1)
	}
	return formatCount(int(d/(24*time.Hour)), "day")
}

// formatHolders names the first holders of a scope.
func formatHolders(leases []lease.Lease) string {
	const most = 3
	var out []string
	for _, l := range leases[:min(len(leases), most)] {
		name := l.Holder.String()
		if l.Node != "" {
			name += " on " + l.Node
		}
		out = append(out, lease.MarkShared(name, l.IsShared()))
	}
	if len(leases) > most {
		out = append(out, fmt.Sprintf("%d more", len(leases)-most))
	}
	return strings.Join(out, " and ")
}
