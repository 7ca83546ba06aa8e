package memory

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
)

// putEvidence stores a report under the lease that it names. It ignores one that names the lease
// of another node or scope, and one that is no more certain than the stored one.
func (db *Database) putEvidence(e lease.Evidence) {
	l := db.leases.rows[e.Effect.Lease]
	if l == nil || l.Node != e.Node || l.Scope != e.Effect.Scope {
		return
	}
	said := e.Effect
	row, exists := db.effects.get(said.ID)
	if !exists {
		row = newStartedEvidence(l, said)
	} else if row.Effect.Lease != l.ID || !e.Newer(row) {
		return
	}
	row.Effect.State = said.State
	row.Effect.Reason = said.Reason
	row.Effect.Status = said.Status
	row.Effect.SettledAt = said.SettledAt
	row.Effect.UnknownCause = said.UnknownCause
	row.Effect.ProbePlan = said.ProbePlan
	row.ReportedAt, row.Observation = db.now(), e.Observation
	db.effects.put(row)
}

// newStartedEvidence returns what the stores keep of an effect before its outcome.
func newStartedEvidence(l *lease.Lease, e effect.Effect) lease.Evidence {
	return lease.Evidence{
		Node: l.Node,
		Effect: effect.Effect{
			ID:        e.ID,
			Lease:     l.ID,
			Scope:     l.Scope,
			Epoch:     l.Epoch,
			Provider:  e.Provider,
			Operation: e.Operation,
			Safety:    e.Safety,
			Key:       e.Key,
			Digest:    e.Digest,
			State:     effect.Started,
			StartedAt: e.StartedAt,
		},
	}
}

func (s *Store) Report(ctx context.Context, node string, effects []effect.Effect) error {
	return s.runWrite(ctx, "Report", func(c *call) error {
		forEach(store.Reported(node, effects), c.putEvidence)
		return nil
	})
}

func (s *Store) Confirm(ctx context.Context, asked store.Confirmation) (bool, error) {
	var confirmed bool
	err := s.runWrite(ctx, "Confirm", func(c *call) error {
		confirmed = c.confirmEffect(asked)
		return nil
	})
	return zeroOnError(confirmed, err)
}

func (db *Database) confirmEffect(c store.Confirmation) bool {
	l := db.leases.rows[c.Ref.Lease]
	s := db.sessions.rows[c.Ref.Session]
	now := db.now()
	alive := s != nil && isOpen(s) && s.Nonce == c.Ref.Nonce && s.ExpiresAt.After(now)
	live := l != nil && l.State == lease.Live && l.Epoch == c.Ref.Epoch && l.Session == c.Ref.Session && l.Node == c.Node
	if !alive || !live {
		return false
	}
	row, exists := db.effects.get(c.Effect.ID)
	if !exists {
		row = newStartedEvidence(l, c.Effect)
	} else if row.Effect.Lease != l.ID || !row.Effect.Open() {
		return false
	}
	row.ReportedAt = now
	db.effects.put(row)
	return true
}

func (s *Store) Effects(ctx context.Context, sc scope.Scope, limit int) ([]lease.Evidence, error) {
	return s.runRead(ctx, "Effects", func(db *Database) []lease.Evidence {
		rows := slices.Concat(db.settledEffects.of[sc], filterRows(db.openEffects.of[sc], db.hasHeldOrUnsettledLease))
		return db.effects.cloneRows(firstN(reversed(rows), limit))
	})
}

// hasHeldOrUnsettledLease reports whether the lease of an effect is held or unsettled.
func (r *records) hasHeldOrUnsettledLease(e *lease.Evidence) bool {
	l := r.leases.rows[e.Effect.Lease]
	return l != nil && (isHeld(l) || l.Unsettled)
}

func (s *Store) Unsettled(ctx context.Context, sc scope.Scope, limit int) ([]lease.Lease, error) {
	return s.runRead(ctx, "Unsettled", func(db *Database) []lease.Lease { return db.leases.cloneRows(firstN(db.unsettledLeases(sc), limit)) })
}

func (r *records) unsettledLeases(sc scope.Scope) []*lease.Lease {
	return filterRows(r.unsettled.rows, func(l *lease.Lease) bool { return matchesField(sc, l.Scope) })
}

// loadUnsettled loads the unsettled leases of the scopes, and their effects without an outcome.
func (l *loader) loadUnsettled() {
	if !l.batch.Evidence {
		return
	}
	for i, sc := range l.batch.Scopes {
		if unsettled := l.unsettledLeases(sc); len(unsettled) > 0 {
			slices.SortFunc(unsettled, compareEpochs)
			putInMap(&l.out.Unsettled, l.ids[i], l.leases.cloneRows(unsettled))
		}
		left := filterRows(l.openEffects.of[sc], func(e *lease.Evidence) bool {
			of := l.leases.rows[e.Effect.Lease]
			return of != nil && of.Unsettled
		})
		if len(left) > 0 {
			putInMap(&l.out.Evidence, l.ids[i], l.effects.cloneRows(left))
		}
	}
}

func (s *Store) MarkEndedLease(ctx context.Context, before lease.Lease, marks lease.Marks, lines []lease.Audit) error {
	return s.runWrite(ctx, "MarkEndedLease", func(c *call) error {
		if err := c.lockScopes([]scope.ID{before.Scope.ID()}); err != nil {
			return err
		}
		l, exists := c.leases.get(before.ID)
		if !exists || l.State != lease.Ended || !maps.Equal(l.Marks, before.Marks) {
			return fmt.Errorf("%w: lease %s has changed", store.ErrConflict, before.ID)
		}
		l.Marks = marks
		c.leases.put(l)
		for _, line := range lines {
			line.At = c.now()
			c.audit.add(line)
		}
		return nil
	})
}
