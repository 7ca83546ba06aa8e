package postgres

import (
	"context"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/authority/store/internal/sqlread"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/shared/waitqueue"
)

// place is one row of the table of that name.
type place struct {
	waitqueue.Waiter
	scope scope.Scope
}

func placesOf(ws []waitqueue.Waiter) []place {
	var out []place
	for _, w := range ws {
		for _, sc := range w.Scopes() {
			out = append(out, place{w, sc})
		}
	}
	return out
}

// waiterArrays returns the arguments of put_waiters.
func waiterArrays(l store.Loaded, ws []waitqueue.Waiter) []any {
	ids, places := column(ws, func(w waitqueue.Waiter) string { return w.ID }), placesOf(ws)
	return []any{
		ids,
		column(ws, func(w waitqueue.Waiter) string { return w.Session }),
		column(ws, func(w waitqueue.Waiter) string { return w.Node }),
		column(ws, store.Tenants),
		column(ws, func(w waitqueue.Waiter) string { return w.Lineage }),
		column(ws, func(w waitqueue.Waiter) bool { return len(w.Asks) > 1 }),
		column(ws, func(w waitqueue.Waiter) time.Time { return w.OrderAt }),
		column(ws, func(w waitqueue.Waiter) string { return string(w.State) }),
		column(ws, func(w waitqueue.Waiter) *time.Time { return orNull(w.EndedAt) }),
		column(ws, store.EncodeWaiter),
		absent(ids, l.Waiters),
		column(places, func(p place) string { return p.ID }),
		column(places, func(p place) []byte { return scopeKey(p.scope) }),
		column(places, func(p place) string { return string(store.PlaceOf(p.Waiter, p.scope)) }),
		column(places, func(p place) time.Time { return p.OrderAt }),
		column(places, func(p place) time.Time { return p.WaitUntil }),
		column(places, func(p place) string { return p.Session }),
	}
}

// Ahead implements store.Store.
func (s *Store) Ahead(ctx context.Context, sc scope.Scope, before waitqueue.Key, most, limit int) (int, []waitqueue.Waiter, error) {
	const ahead = ` FROM place p WHERE p.scope_id = $1 AND p.standing <> 'past' AND p.standing = 'next' AND (p.order_at, p.waiter) < ($2, $3)
		ORDER BY p.order_at DESC, p.waiter DESC LIMIT $4`
	var n int
	var nearest []waitqueue.Waiter
	id := sc.ID()
	err := s.inSnapshot(ctx, func(tx pgx.Tx) error {
		err := tx.QueryRow(ctx, `SELECT count(*) FROM (SELECT 1`+ahead+`) a`, id[:], before.At, before.ID, most).Scan(&n)
		if err != nil {
			return translate(err)
		}
		nearest, err = queryRows(ctx, tx, sqlread.ScanWaiter, `SELECT w.body FROM (SELECT p.waiter, p.order_at`+ahead+`) a JOIN waiter w ON w.id = a.waiter
			ORDER BY a.order_at DESC, a.waiter DESC`, id[:], before.At, before.ID, limit)
		return err
	})
	return n, nearest, err
}

// Ring implements store.Store.
func (s *Store) Ring(ctx context.Context) ([]waitqueue.Waiter, []lease.Lease, error) {
	var waiters []waitqueue.Waiter
	var held []lease.Lease
	err := s.inSnapshot(ctx, func(tx pgx.Tx) (err error) {
		if waiters, err = queryRows(ctx, tx, sqlread.ScanWaiter, ring); err != nil {
			return err
		}
		held, err = queryRows(ctx, tx, sqlread.ScanLease, kin, []string{})
		return err
	})
	return waiters, held, err
}

// Rouse implements store.Store. It locks as every transaction does.
func (s *Store) Rouse(ctx context.Context) error {
	_, err := s.pool.Exec(ctx, `WITH queued AS (SELECT s.id FROM scope s
		WHERE s.id IN (SELECT p.scope_id FROM place p WHERE p.standing <> 'past') ORDER BY s.id FOR UPDATE)
		UPDATE scope s SET due_at = $1 FROM queued q WHERE s.id = q.id`, store.AtOnce())
	return translate(err)
}
