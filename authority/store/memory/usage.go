package memory

import (
	"context"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/lease"
)

// Usage implements store.Usages.
func (s *Store) Usage(ctx context.Context) ([]store.Use, error) {
	return runRead(ctx, s, "Usage", func(db *Database) (out []store.Use) {
		for _, l := range db.leases.scan(func(l *lease.Lease) bool { return l.State != lease.Ended && l.Session != "" }) {
			out = append(out, store.Use{ID: l.ID, Session: l.Session, Tenant: l.Scope.Tenant()})
		}
		for _, w := range db.waiting.rows {
			for _, a := range w.Asks {
				out = append(out, store.Use{ID: w.ID, Waits: true, Session: w.Session, Tenant: a.Scope.Tenant()})
			}
		}
		return out
	})
}
