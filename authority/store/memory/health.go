package memory

import (
	"context"
	"slices"
	"time"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
)

// noteRow is what an incarnation reports to the others about itself.
type noteRow struct{ incarnation, note string }

func (s *Store) Survey(ctx context.Context, limit int) (store.Survey, error) {
	return s.runRead(ctx, "Survey", func(db *Database) store.Survey {
		v := store.Survey{
			Now:          db.now(),
			Generation:   db.authority.generation,
			Leases:       db.leases.cloneRows(firstN(db.held.rows, limit)),
			Unsettled:    db.leases.cloneRows(firstN(db.unsettled.rows, limit)),
			Waiters:      db.waiters.cloneRows(firstN(db.waiting.rows, limit)),
			Reservations: db.reservations.cloneRows(firstN(db.aliveReservations.rows, limit)),
			Sessions:     db.sessions.cloneRows(firstN(db.sessions.scan(isOpen), limit)),
			Scopes:       db.scopes.cloneRows(firstN(db.closedScopes.rows, limit)),
		}
		if db.authority.dataLossAt.Unix() != 0 {
			v.DataLossAt = db.authority.dataLossAt
		}
		for _, l := range v.Unsettled {
			left := filterRows(db.openEffects.of[l.Scope], func(e *lease.Evidence) bool { return e.Effect.Lease == l.ID })
			v.Calls = firstN(append(v.Calls, db.effects.cloneRows(left)...), limit)
		}
		v.Sessions = append(v.Sessions, db.sessions.cloneRows(db.sessions.lookup(v.MissingSessions()))...)
		v.Nodes = mapSlice(db.nodes.cloneRows(db.nodes.lookup(v.NodeKeys())), func(n nodeRow) store.Node { return n.Node })
		v.Scopes = append(v.Scopes, db.scopes.cloneRows(db.scopes.lookup(v.MissingScopes()))...)
		return v
	})
}

func (s *Store) Epochs(ctx context.Context, after scope.ID, limit int) ([]store.Epochs, error) {
	return s.runRead(ctx, "Epochs", func(db *Database) []store.Epochs {
		rows := db.scopes.scan(func(r *lease.Record) bool { return compareHashes(r.Scope.ID(), after) > 0 })
		slices.SortFunc(rows, func(a, b *lease.Record) int { return compareHashes(a.Scope.ID(), b.Scope.ID()) })
		return mapSlice(firstN(rows, limit), func(r *lease.Record) store.Epochs {
			e := store.Epochs{Scope: r.Scope, Stored: r.Epoch}
			for _, l := range db.leasesOfScope.of[r.Scope] {
				e.Issued = max(e.Issued, l.Epoch)
			}
			return e
		})
	})
}

// Replicas implements store.Health. This store has no versions of its schema.
func (s *Store) Replicas(ctx context.Context, live time.Duration) (store.Replicas, error) {
	return s.runRead(ctx, "Replicas", func(db *Database) store.Replicas {
		now := db.now()
		rows := db.replicas.scan(func(r *replicaRow) bool { return now.Sub(r.renewedAt).Abs() <= live })
		return store.Replicas{
			Now: now,
			Live: mapSlice(rows, func(r *replicaRow) store.Replica {
				n, _ := db.notes.get(r.id)
				return store.Replica{ID: r.id, RenewedAt: r.renewedAt, Note: n.note}
			}),
		}
	})
}

func (s *Store) PutNote(ctx context.Context, incarnation, note string) error {
	return s.runWrite(ctx, "PutNote", func(c *call) error {
		c.notes.put(noteRow{incarnation, note})
		c.notes.prune(len(c.notes.rows), func(n *noteRow) bool { return c.replicas.rows[n.incarnation] == nil })
		return nil
	})
}

// Database implements store.Health. This store has no settings and no disk.
func (s *Store) Database(ctx context.Context) (store.Database, error) {
	return s.runRead(ctx, "Database", func(*Database) store.Database { return store.Database{} })
}

func (s *Store) ProbeKeys(ctx context.Context) error {
	return s.runWrite(ctx, "ProbeKeys", func(*call) error { return nil })
}
