package sqlite

import (
	"context"
	"database/sql"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/shared/waitqueue"
)

const (
	insertWaiter = `INSERT INTO waiter (id, session, node, tenants, lineage, several, order_at, state, ended_at, body)
		VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?, ?)`
	insertPlace  = `INSERT INTO place (waiter, scope_id, standing, order_at, wait_until, session) VALUES (?, ?, ?, ?, ?, ?)`
	updateWaiter = `UPDATE waiter SET state = ?, ended_at = ?, body = ?, order_at = ? WHERE id = ? AND state = 'waiting'`
	updatePlace  = `UPDATE place SET standing = ?1, order_at = ?4
		WHERE waiter = ?2 AND scope_id = ?3 AND standing <> 'past' AND (standing <> ?1 OR order_at <> ?4)`
)

// putWaiters inserts new waiters and updates the others. A waiter that has left its queue is
// not changed.
func putWaiters(ctx context.Context, tx writeTx, l store.Loaded, ws []waitqueue.Waiter) error {
	for _, w := range ws {
		_, known := l.Waiters[w.ID]
		if err := putWaiter(ctx, tx, w, known); err != nil {
			return translateError(err)
		}
	}
	return nil
}

func putWaiter(ctx context.Context, tx writeTx, w waitqueue.Waiter, known bool) error {
	var err error
	if known {
		_, err = tx.ExecContext(ctx, updateWaiter, string(w.State), toMicros(w.EndedAt), store.EncodeWaiter(w), toMicros(w.OrderAt), w.ID)
	} else {
		_, err = tx.ExecContext(ctx, insertWaiter, w.ID, w.Session, w.Node, store.Tenants(w), w.Lineage, w.AsksForSeveral(),
			toMicros(w.OrderAt), string(w.State), toMicros(w.EndedAt), store.EncodeWaiter(w))
	}
	for _, sc := range w.Scopes() {
		if err != nil {
			return err
		}
		id, place := sc.ID(), string(store.PlaceOf(w, sc))
		if known {
			_, err = tx.ExecContext(ctx, updatePlace, place, w.ID, id[:], toMicros(w.OrderAt))
		} else {
			_, err = tx.ExecContext(ctx, insertPlace, w.ID, id[:], place, toMicros(w.OrderAt), toMicros(w.WaitUntil), w.Session)
		}
	}
	return err
}

// Ahead implements store.Store.
func (s *Store) Ahead(ctx context.Context, sc scope.Scope, before waitqueue.Key, most, limit int) (int, []waitqueue.Waiter, error) {
	const ahead = ` FROM place p WHERE p.scope_id = ? AND p.standing <> 'past' AND p.standing = 'next' AND (p.order_at, p.waiter) < (?, ?)
		ORDER BY p.order_at DESC, p.waiter DESC LIMIT ?`
	var n int
	var nearest []waitqueue.Waiter
	id := sc.ID()
	err := s.inSnapshot(ctx, func(tx *sql.Tx) error {
		err := tx.QueryRowContext(ctx, `SELECT count(*) FROM (SELECT 1`+ahead+`)`, id[:], toMicros(before.At), before.ID, most).Scan(&n)
		if err != nil {
			return translateError(err)
		}
		nearest, err = queryWaiters(ctx, tx, `SELECT w.body FROM (SELECT p.waiter, p.order_at`+ahead+`) a JOIN waiter w ON w.id = a.waiter
			ORDER BY a.order_at DESC, a.waiter DESC`, id[:], toMicros(before.At), before.ID, limit)
		return err
	})
	return n, nearest, err
}

// Ring implements store.Store.
func (s *Store) Ring(ctx context.Context) (waiting []waitqueue.Waiter, held []lease.Lease, err error) {
	err = s.inSnapshot(ctx, func(tx *sql.Tx) error {
		waiting, held, err = queryDeadlockCandidates(ctx, tx)
		return err
	})
	return waiting, held, err
}

// Rouse implements store.Store.
func (s *Store) Rouse(ctx context.Context) error {
	return s.inWriteTx(ctx, func(ctx context.Context, tx writeTx) error {
		_, err := tx.ExecContext(ctx, `UPDATE scope SET due_at = ? WHERE id IN (SELECT p.scope_id FROM place p WHERE p.standing <> 'past')`, toMicros(store.AtOnce()))
		return translateError(err)
	})
}
