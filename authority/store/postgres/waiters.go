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

// queueEntry is one row of the table place: a waiter in the queue of one scope.
type queueEntry struct {
	waitqueue.Waiter
	scope scope.Scope
}

func listQueueEntries(ws []waitqueue.Waiter) []queueEntry {
	var out []queueEntry
	for _, w := range ws {
		for _, sc := range w.Scopes() {
			out = append(out, queueEntry{w, sc})
		}
	}
	return out
}

// waiterArrays returns the arguments of put_waiters.
func waiterArrays(l store.Loaded, ws []waitqueue.Waiter) []any {
	ids, entries := columnArray(ws, func(w waitqueue.Waiter) string { return w.ID }), listQueueEntries(ws)
	return []any{
		ids,
		columnArray(ws, func(w waitqueue.Waiter) string { return w.Session }),
		columnArray(ws, func(w waitqueue.Waiter) string { return w.Node }),
		columnArray(ws, store.Tenants),
		columnArray(ws, func(w waitqueue.Waiter) string { return w.Lineage }),
		columnArray(ws, waitqueue.Waiter.AsksForSeveral),
		columnArray(ws, func(w waitqueue.Waiter) time.Time { return w.OrderAt }),
		columnArray(ws, func(w waitqueue.Waiter) string { return string(w.State) }),
		columnArray(ws, func(w waitqueue.Waiter) *time.Time { return timeOrNull(w.EndedAt) }),
		columnArray(ws, store.EncodeWaiter),
		idsNotLoaded(ids, l.Waiters),
		columnArray(entries, func(p queueEntry) string { return p.ID }),
		columnArray(entries, func(p queueEntry) []byte { return scopeKey(p.scope) }),
		columnArray(entries, func(p queueEntry) string { return string(store.PlaceOf(p.Waiter, p.scope)) }),
		columnArray(entries, func(p queueEntry) time.Time { return p.OrderAt }),
		columnArray(entries, func(p queueEntry) time.Time { return p.WaitUntil }),
		columnArray(entries, func(p queueEntry) string { return p.Session }),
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
			return translateError(err)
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
		if waiters, err = queryRows(ctx, tx, sqlread.ScanWaiter, deadlockCandidatesQuery); err != nil {
			return err
		}
		held, err = queryRows(ctx, tx, sqlread.ScanLease, lineageLeasesQuery, []string{})
		return err
	})
	return waiters, held, err
}

// Rouse implements store.Store. It locks as every transaction does.
func (s *Store) Rouse(ctx context.Context) error {
	_, err := s.pool.Exec(ctx, `WITH queued AS (SELECT s.id FROM scope s
		WHERE s.id IN (SELECT p.scope_id FROM place p WHERE p.standing <> 'past') ORDER BY s.id FOR UPDATE)
		UPDATE scope s SET due_at = $1 FROM queued q WHERE s.id = q.id`, store.AtOnce())
	return translateError(err)
}
