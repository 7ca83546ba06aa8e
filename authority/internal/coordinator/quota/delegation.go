package quota

import (
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/waitqueue"
)

// AllowsDelegation reports whether a lease of a node may become a delegation. No rate would count its uses.
// An idle one counts as a lease, so delegations leave half of max_leases to others.
func (l *Limiter) AllowsDelegation(node, session, tenant string) bool {
	if l == nil {
		return true
	}
	rules := l.rules.Load()
	if rules == nil {
		return true
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, s := range rules.quotaSubjects(Request{Waiter: waitqueue.Waiter{Node: node, Session: session}}, []string{tenant}) {
		if most := s.rule.MaxLeases; s.rule.Rate != nil || most != nil && 2*l.ledger.totals[s.account].leases > *most {
			return false
		}
	}
	return true
}

// CountLeases counts leases that no request has asked for: delegations, and converted uses.
func (l *Limiter) CountLeases(leases ...lease.Lease) {
	if l == nil || !l.hasCountQuotas() {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, held := range leases {
		l.ledger.put(entryID{id: held.ID}, entry{session: held.Session, tenants: []string{held.Scope.Tenant()}})
	}
}
