package doctor

import (
	"context"

	"github.com/forgeyard/concurrency/authority/internal/engine/restriction"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
)

// mayHaveContradictoryRecords is also true after a reset hook has failed on a scope with a data loss.
func mayHaveContradictoryRecords(r lease.Record) bool {
	return r.State == lease.Quarantined && r.Forgotten
}

// hasContradictoryRecords distinguishes the two causes of a quarantine. The authority itself finds a
// contradiction, and a node reports a failed reset hook.
func (f *facts) hasContradictoryRecords(r lease.Record) bool {
	if !mayHaveContradictoryRecords(r) {
		return false
	}
	actor, found := f.quarantinedBy[r.Scope]
	if !found {
		return !reasonNamesResetHook(r)
	}
	return actor == lease.Authority
}

// readQuarantines reads who has quarantined the scopes whose record does not tell the cause. After an
// error the remaining ones count as not found.
func (d *Doctor) readQuarantines(ctx context.Context, f *facts) {
	ctx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	f.quarantinedBy = map[scope.Scope]string{}
	for _, r := range f.Scopes {
		if !mayHaveContradictoryRecords(r) {
			continue
		}
		filter := store.AuditFilter{On: new(r.Scope.String()), Actions: []string{restriction.ActionQuarantined}}
		latest, err := d.core.Store.FindAudit(ctx, filter, nil, 1)
		if err != nil {
			return
		}
		if len(latest) > 0 {
			f.quarantinedBy[r.Scope] = latest[0].Actor
		}
	}
}
