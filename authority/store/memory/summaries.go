package memory

import (
	"context"
	"slices"
	"strings"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
)

// LastLeases implements store.Store.
func (s *Store) LastLeases(ctx context.Context, scopes []scope.Scope, n int) (map[scope.Scope][]lease.Lease, error) {
	return runRead(ctx, s, "LastLeases", func(db *Database) map[scope.Scope][]lease.Lease {
		out := make(map[scope.Scope][]lease.Lease, len(scopes))
		for _, sc := range scopes {
			all := db.leasesOfScope.of[sc]
			out[sc] = db.leases.cloneRows(reversed(all[max(len(all)-n, 0):]))
		}
		return out
	})
}

// OpenEffects implements store.Store.
func (s *Store) OpenEffects(ctx context.Context) ([]lease.Evidence, error) {
	return runRead(ctx, s, "OpenEffects", func(db *Database) []lease.Evidence {
		return db.effects.cloneRows(db.effects.scan(func(e *lease.Evidence) bool { return e.Unresolved() && db.hasHeldOrUnsettledLease(e) }))
	})
}

// FindScopes implements store.Store.
func (s *Store) FindScopes(ctx context.Context, of store.Selection, text string, limit int) ([]lease.Record, int, error) {
	found, err := runRead(ctx, s, "FindScopes", func(db *Database) []lease.Record {
		return db.scopes.cloneRows(db.scopes.scan(func(r *lease.Record) bool {
			return r.Epoch > 0 && of.Selects(r.Scope.String()) && strings.Contains(store.Fold(r.Scope.String()), store.Fold(text))
		}))
	})
	slices.SortFunc(found, func(a, b lease.Record) int { return strings.Compare(a.Scope.String(), b.Scope.String()) })
	return firstN(found, limit), len(found), err
}

// Ordinals implements store.Store.
func (s *Store) Ordinals(ctx context.Context, of store.Selection, after scope.ID, limit int) ([]lease.Record, error) {
	found, err := runRead(ctx, s, "Ordinals", func(db *Database) []lease.Record {
		return db.scopes.cloneRows(db.scopes.scan(func(r *lease.Record) bool {
			return r.Ordinal != 0 && of.Selects(r.Scope.String()) && r.Scope.ID().Compare(after) > 0
		}))
	})
	slices.SortFunc(found, func(a, b lease.Record) int { return a.Scope.ID().Compare(b.Scope.ID()) })
	return firstN(found, limit), err
}

// EffectsUnder implements store.Store.
func (s *Store) EffectsUnder(ctx context.Context, l lease.Lease, limit int) ([]lease.Evidence, error) {
	return runRead(ctx, s, "EffectsUnder", func(db *Database) []lease.Evidence {
		all := slices.Concat(db.settledEffects.of[l.Scope], db.openEffects.of[l.Scope])
		return db.effects.cloneRows(firstN(reversed(filterRows(all, func(e *lease.Evidence) bool { return e.Effect.Lease == l.ID })), limit))
	})
}
