package lease

import (
	"slices"
	"time"

	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/rules/auditaction"
)

// DataLoss is the last data loss of a store, and who has yet to report on it (DESIGN 5.9). Copies share
// it, so it is never changed in place. A nil one awaits nobody.
type DataLoss struct {
	At time.Time `json:"-"` // when it was declared
	// Cause says for operators what has shown the data loss. It is set together with Generation.
	Cause string `json:"cause,omitempty"`
	// Generation is above that of every epoch that the store had at the data loss. An idle scope with a lower
	// epoch is closed at its first use. 0 means that the store has closed all scopes at once.
	Generation epoch.Generation `json:"generation,omitempty"`
	// StoredUntil is set for a failover that is a data loss only because a replica was missing. The logs of
	// the others show that the stored history ended no earlier.
	StoredUntil time.Time `json:"stored_until,omitzero"`
	// ReportsFrom is a time after the pause. It is set only if the store's clock was set back to before At.
	ReportsFrom time.Time `json:"reports_from,omitzero"`

	AllTenants bool     `json:"all_tenants,omitempty"` // it is not known yet which tenants have awaited nodes
	Tenants    []string `json:"tenants,omitempty"`     // those that have

	// NeedsOperator is set by every data loss that is not known to be a failover. The store may then have lost
	// whole nodes, so their reports prove too little. AllTenants is set too. Only an operator clears it, and a
	// further data loss keeps it.
	NeedsOperator bool `json:"needs_operator,omitempty"`
	// EndedAt is when an operator has cleared NeedsOperator.
	EndedAt time.Time `json:"ended_at,omitzero"`
}

// IsManual reports whether only an operator can open the scopes that the data loss closes.
func (d *DataLoss) IsManual() bool { return d != nil && d.NeedsOperator }

// AwaitsOperator reports whether no report, reset hook, check or reconciler may open a closed scope.
func (f Facts) AwaitsOperator(r Record) bool { return r.Forgotten && f.DataLoss.IsManual() }

// IsOpen reports whether the report of a node may be missing.
func (d *DataLoss) IsOpen() bool { return d != nil && (d.AllTenants || len(d.Tenants) > 0) }

// Awaits reports whether the report of a node of the tenant may be missing.
func (d *DataLoss) Awaits(tenant string) bool {
	return d != nil && (d.AllTenants || slices.Contains(d.Tenants, tenant))
}

// unseenReason is the reason of a scope that CloseUnseen has closed, and that the store has never granted.
const unseenReason = "the database has lost data, so a node that has not reported yet may have used this scope"

// awaitsOperatorDetail says why a scope stays closed while the data loss needs an operator.
const awaitsOperatorDetail = "an operator must reopen this scope or end the recovery"

// EndRecoveryCommand is the command with which an operator clears DataLoss.NeedsOperator.
const EndRecoveryCommand = `forgeyard reopen --end-recovery --seen "what you checked"`

// CloseUnseen closes a scope that the store has not granted since the last data loss, while a node of its
// tenant has not reported. The lost part of the history may have granted it. So it waits for the same nodes
// as the scopes that Forget has closed. If it is opened in any other way than by their reports, it gets a new
// epoch, so it is not closed again.
//
// No report replaces a reset. So a used scope with the policy clean is closed at any later time too.
func (f Facts) CloseUnseen(p Policy, r Record) Change {
	if r.Forgotten || p.OnUncleanEnd == FreeAfter || !f.predatesDataLoss(r) {
		return Change{}
	}
	mustClose := p.needsResetAfterDataLoss(r) || f.DataLoss.Awaits(r.Scope.Tenant())
	if !mustClose || f.CheckOwnedHere(r.Scope) != nil {
		return Change{}
	}
	why := unseenReason
	if r.wasGranted() {
		why = f.DataLoss.Cause + mayStillRun
	}
	r.ForgottenAt = f.DataLoss.At
	return f.closeScopeAsForgotten(Case{Scope: r}, Blocked, auditaction.DataLoss, why)
}

// predatesDataLoss reports whether a scope has got no epoch since the last data loss, and that may have
// left its record as it was.
func (f Facts) predatesDataLoss(r Record) bool {
	if f.DataLoss == nil {
		return false
	}
	first := f.DataLoss.Generation
	if f.Domains != nil && f.Serves(r.Scope) {
		// A domain can be behind the others. It has got a new generation before it is served again (S3).
		first = min(first, f.GenerationOf(r.Scope))
	}
	return !r.wasGranted() || r.Epoch.Generation() < first
}

// isAffectedByDataLoss reports whether l is older than the last data loss, or its scope r still waits for the
// reports of the nodes. The time of Policy.ReopenAfter then covers only an interruption, and no unknown outcome.
func (f Facts) isAffectedByDataLoss(r Record, l Lease) bool {
	return r.Forgotten || f.predatesDataLoss(Record{Scope: l.Scope, Epoch: l.Epoch})
}

// checkNotAwaitingOperator refuses every request of a node, also one to reset or to reconcile the scope.
func (f Facts) checkNotAwaitingOperator(r Record) *Answer {
	if r.State != Blocked || !f.AwaitsOperator(r) {
		return nil
	}
	return &Answer{Code: Rejected, Reason: ScopeBlocked, Epoch: r.Epoch, Detail: joinDetail(r.Reason, awaitsOperatorDetail)}
}
