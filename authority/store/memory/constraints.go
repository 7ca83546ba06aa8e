package memory

import (
	"fmt"
	"slices"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/lease"
)

// checkConstraints rejects what the unique indexes of the Postgres store reject.
func (r *records) checkConstraints(l store.Loaded, c store.Changes) error {
	for i := range c.Sessions {
		if err := r.checkSession(l, c.Sessions, &c.Sessions[i]); err != nil {
			return err
		}
	}
	for i := range c.Leases {
		if err := r.checkLease(l, c.Leases, &c.Leases[i]); err != nil {
			return err
		}
	}
	for _, w := range c.Waiters {
		if _, loaded := l.Waiters[w.ID]; !loaded && r.waiters.rows[w.ID] != nil {
			return fmt.Errorf("%w: request %s exists", store.ErrConflict, w.ID)
		}
	}
	return nil
}

func (r *records) checkSession(l store.Loaded, changed []lease.Session, s *lease.Session) error {
	if _, loaded := l.Sessions[s.ID]; loaded {
		return nil
	}
	if r.sessions.rows[s.ID] != nil {
		return fmt.Errorf("%w: session %s exists", store.ErrConflict, s.ID)
	}
	for _, other := range rowsAfterCommit(r.sessions, r.openSessions.of[s.Node], changed) {
		if other != s && isOpen(s) && isOpen(other) && other.Node == s.Node && slices.Equal(other.Tenants, s.Tenants) {
			return fmt.Errorf("%w: node %s has session %s", store.ErrConflict, s.Node, other.ID)
		}
	}
	return nil
}

func (r *records) checkLease(loaded store.Loaded, changed []lease.Lease, l *lease.Lease) error {
	if r.leases.rows[l.ID] != nil {
		id, same := l.Scope.ID(), func(other lease.Lease) bool { return other.ID == l.ID }
		if slices.ContainsFunc(loaded.Leases[id], same) || slices.ContainsFunc(loaded.Unsettled[id], same) {
			return nil
		}
		return fmt.Errorf("%w: lease %s exists", store.ErrConflict, l.ID)
	}
	_, repeated := slices.BinarySearchFunc(r.leasesOfScope.of[l.Scope], l, compareEpochs)
	for _, other := range rowsAfterCommit(r.leases, r.heldOfScope.of[l.Scope], changed) {
		if other == l || other.Scope != l.Scope {
			continue
		}
		if l.Exclusive && isHeld(l) && other.Exclusive && isHeld(other) {
			return fmt.Errorf("%w: %s has the exclusive lease %s", store.ErrConflict, l.Scope, other.ID)
		}
		repeated = repeated || other.Epoch == l.Epoch
	}
	if repeated {
		return fmt.Errorf("%w: epoch %d of %s was granted before", store.ErrConflict, l.Epoch, l.Scope)
	}
	return nil
}

// rowsAfterCommit returns the changed rows, and those of the stored ones that stay as they are.
func rowsAfterCommit[V any](t *table[string, V], stored []*V, changed []V) []*V {
	out := make([]*V, len(changed))
	for i := range changed {
		out[i] = &changed[i]
	}
	return append(out, filterRows(stored, func(old *V) bool {
		return !slices.ContainsFunc(out, func(row *V) bool { return t.key(row) == t.key(old) })
	})...)
}
