package sqlite

import (
	"context"
	"database/sql"
	"slices"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/authority/store/internal/sqlread"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/waitqueue"
	"github.com/forgeyard/concurrency/shared/scope"
)

const (
	// queueHeads is the beginning of one queue; its cost does not grow with the queue.
	queueHeads = `SELECT p.waiter FROM place p
		WHERE p.scope_id = ? AND p.standing <> 'past' AND p.standing = ? ORDER BY p.order_at, p.waiter LIMIT ?`
	wholeQueue = `SELECT p.waiter FROM place p WHERE p.scope_id = ? AND p.standing <> 'past' ORDER BY p.order_at, p.waiter`
)

// overdueWaiters selects the waiters of one queue whose wait or session has expired.
const overdueWaiters = `SELECT o.waiter FROM (
		SELECT p.waiter, p.order_at FROM place p WHERE p.standing <> 'past' AND p.wait_until <= :now AND p.scope_id = :scope
		UNION SELECT p.waiter, p.order_at FROM session s JOIN place p ON p.session = s.id AND p.standing <> 'past'
		 WHERE p.scope_id = :scope AND (s.ended <> '' OR s.expires_at <= :now OR s.expires_at > :now + :far)) o
	ORDER BY o.order_at, o.waiter LIMIT :most`

// lineageAncestors lists the operations that wait and are a part of others, each with itself
// and all of those: what lease.Wholes says.
const lineageAncestors = `WITH RECURSIVE whole(part, lineage) AS (
		SELECT w.lineage, w.lineage FROM waiter w WHERE w.lineage <> '' AND w.state = 'waiting' AND instr(w.lineage, '/') > 0
		UNION SELECT part, substr(lineage, 1, length(rtrim(lineage, replace(lineage, '/', ''))) - 1) FROM whole WHERE instr(lineage, '/') > 0) `

const (
	waiterByID      = `SELECT w.body FROM waiter w WHERE w.id = ?`
	leasesOfLineage = `SELECT ` + sqlread.LeaseColumns + ` FROM lease l WHERE l.lineage = ? AND l.lineage <> '' AND l.state <> 'ended' ORDER BY l.id`
	leasesOfQueued  = lineageAncestors + `SELECT ` + sqlread.LeaseColumns + ` FROM lease l WHERE l.lineage <> '' AND l.state <> 'ended'
		AND l.lineage IN (SELECT w.lineage FROM waiter w WHERE w.lineage <> '' AND w.state = 'waiting' UNION SELECT lineage FROM whole) ORDER BY l.id`
	deadlockCandidates = lineageAncestors + `SELECT r.body FROM (
		SELECT w.order_at, w.id, w.body FROM waiter w WHERE w.several AND w.state = 'waiting'
		UNION ALL SELECT w.order_at, w.id, w.body FROM waiter w WHERE NOT w.several AND w.state = 'waiting' AND w.lineage <> ''
		  AND (EXISTS (SELECT 1 FROM lease l WHERE l.lineage = w.lineage AND l.lineage <> '' AND l.state <> 'ended')
		  OR w.lineage IN (SELECT h.part FROM whole h JOIN lease l ON l.lineage = h.lineage AND l.lineage <> '' AND l.state <> 'ended'))) r
		ORDER BY r.order_at, r.id`
)

func queryWaiters(ctx context.Context, q querier, query string, args ...any) ([]waitqueue.Waiter, error) {
	return queryRows(ctx, q, sqlread.ScanWaiter, query, args...)
}

// loadQueues reads the named waiters, the queues, and the candidates for a deadlock cycle.
func (s *Store) loadQueues(ctx context.Context, tx querier, b store.Batch, l *store.Loaded) error {
	if err := loadWaiters(ctx, tx, b.Waiters, l); err != nil {
		return err
	}
	for id, rec := range l.Scopes {
		if rec.Queued == 0 {
			continue
		}
		if err := s.loadQueue(ctx, tx, b, id, l); err != nil {
			return err
		}
	}
	return loadDeadlockCandidates(ctx, tx, b, l)
}

// loadWaiters skips those that are loaded already, because a set is in many queues.
func loadWaiters(ctx context.Context, tx querier, ids []string, l *store.Loaded) error {
	for _, id := range ids {
		if _, isLoaded := l.Waiters[id]; isLoaded {
			continue
		}
		found, err := queryWaiters(ctx, tx, waiterByID, id)
		if err != nil {
			return err
		}
		for _, w := range found {
			l.Know(w)
		}
	}
	return nil
}

func (s *Store) loadQueue(ctx context.Context, tx querier, b store.Batch, id scope.ID, l *store.Loaded) error {
	put := func(late bool, query string, args ...any) error {
		waiters, err := queryRows(ctx, tx, sqlread.ScanValue[string], query, args...)
		if err != nil {
			return err
		}
		if err := loadWaiters(ctx, tx, waiters, l); err != nil {
			return err
		}
		for _, waiter := range waiters {
			if w, exists := l.Waiters[waiter]; exists {
				l.Stand(id, w, late)
			}
		}
		return nil
	}
	if slices.ContainsFunc(b.Whole, func(s scope.Scope) bool { return s.ID() == id }) { // the overdue ones are part of it
		return put(false, wholeQueue, id[:])
	}
	if err := put(false, queueHeads, id[:], string(store.SectionNext), store.Heads); err != nil {
		return err
	}
	if err := put(false, queueHeads, id[:], string(store.SectionParked), store.Heads); err != nil || !b.Overdue {
		return err
	}
	return put(true, overdueWaiters, sql.Named("scope", id[:]), sql.Named("now", toMicros(s.now())),
		sql.Named("far", s.cfg.MaxTTL.Microseconds()), sql.Named("most", store.OverdueLimit))
}

func loadDeadlockCandidates(ctx context.Context, tx querier, b store.Batch, l *store.Loaded) error {
	var own []lease.Lease
	for _, lineage := range b.Lineages {
		rows, err := tx.QueryContext(ctx, leasesOfLineage, lineage)
		held, err := collectRows(rows, err, sqlread.ScanLease)
		if err != nil {
			return err
		}
		own = append(own, held...)
	}
	if len(own) == 0 && !b.Rings {
		return nil
	}
	var err error
	if l.Ring, l.LineageLeases, err = queryDeadlockCandidates(ctx, tx); err != nil {
		return err
	}
	known := make(map[string]bool, len(l.LineageLeases))
	for _, k := range l.LineageLeases {
		known[k.ID] = true
	}
	for _, k := range own {
		if !known[k.ID] {
			l.LineageLeases = append(l.LineageLeases, k)
		}
	}
	return nil
}

func queryDeadlockCandidates(ctx context.Context, q querier) ([]waitqueue.Waiter, []lease.Lease, error) {
	waiting, err := queryWaiters(ctx, q, deadlockCandidates)
	if err != nil {
		return nil, nil, err
	}
	held, err := queryRows(ctx, q, sqlread.ScanLease, leasesOfQueued)
	return waiting, held, err
}

// sessionRequests looks the known ids up in place first. Most are ids of leases, and a search in waiter reads the
// whole body of each row that it compares.
const sessionRequests = `SELECT w.body FROM waiter w WHERE w.session = ?1 AND w.id IN (
	SELECT k.value FROM json_each(?2) k WHERE EXISTS (SELECT 1 FROM place p WHERE p.waiter = k.value)
	UNION SELECT p.waiter FROM place p WHERE p.session = ?1 AND p.standing <> 'past') ORDER BY w.id`

// querySessionRequests reads the requests of a session that wait, and those of the known ids.
func querySessionRequests(ctx context.Context, q querier, session string, known []string) ([]waitqueue.Waiter, error) {
	return queryWaiters(ctx, q, sessionRequests, session, toJSON(known))
}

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
		id, place := sc.ID(), string(store.SectionOf(w, sc))
		if known {
			_, err = tx.ExecContext(ctx, updatePlace, place, w.ID, id[:], toMicros(w.OrderAt))
		} else {
			_, err = tx.ExecContext(ctx, insertPlace, w.ID, id[:], place, toMicros(w.OrderAt), toMicros(w.WaitUntil), w.Session)
		}
	}
	return err
}

func (s *Store) Ahead(ctx context.Context, sc scope.Scope, before waitqueue.Key, most, limit int) (int, []waitqueue.Waiter, error) {
	const ahead = ` FROM place p WHERE p.scope_id = ? AND p.standing <> 'past' AND p.standing = 'next' AND (p.order_at, p.waiter) < (?, ?)
		ORDER BY p.order_at DESC, p.waiter DESC LIMIT ?`
	var n int
	var nearest []waitqueue.Waiter
	id := sc.ID()
	err := inSnapshot(ctx, s.read, func(tx *sql.Tx) error {
		err := tx.QueryRowContext(ctx, `SELECT count(*) FROM (SELECT 1`+ahead+`)`, id[:], toMicros(before.At), before.ID, most).Scan(&n)
		if err != nil || limit == 0 {
			return translateError(err)
		}
		nearest, err = queryWaiters(ctx, tx, `SELECT w.body FROM (SELECT p.waiter, p.order_at`+ahead+`) a JOIN waiter w ON w.id = a.waiter
			ORDER BY a.order_at DESC, a.waiter DESC`, id[:], toMicros(before.At), before.ID, limit)
		return err
	})
	return n, nearest, err
}

func (s *Store) Ring(ctx context.Context) (waiting []waitqueue.Waiter, held []lease.Lease, err error) {
	err = inSnapshot(ctx, s.read, func(tx *sql.Tx) error {
		waiting, held, err = queryDeadlockCandidates(ctx, tx)
		return err
	})
	return waiting, held, err
}

func (s *Store) Rouse(ctx context.Context) error {
	return s.inWriteTx(ctx, func(ctx context.Context, tx writeTx) error {
		_, err := tx.ExecContext(ctx, `UPDATE scope SET due_at = ? WHERE id IN (SELECT p.scope_id FROM place p WHERE p.standing <> 'past')`, toMicros(store.AtOnce()))
		return translateError(err)
	})
}
