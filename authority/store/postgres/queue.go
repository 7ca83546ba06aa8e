package postgres

import (
	"context"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/authority/store/internal/sqlread"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/waitqueue"
	"github.com/forgeyard/concurrency/shared/scope"
)

// Without waiters, a transaction only checks the locked scope rows for a queue. The first one that
// finds a queue needs one more round trip to load it. While there are waiters, later transactions
// load the queues in their first pipeline.

// One sorted statement locks all sessions of a transaction: the named ones, and those of
// the nodes, the holders and the waiters.
const (
	sessionsQueryHead = `SELECT ` + sqlread.SessionColumns + ` FROM session s WHERE s.id = ANY(ARRAY(SELECT unnest(@sessions::text[])
		UNION ALL SELECT n.id FROM session n WHERE n.node = ANY(@nodes::text[]) AND n.ended = ''
		UNION ALL SELECT l.session FROM lease l WHERE l.scope_id = ANY(@scopes::bytea[]) AND l.state <> 'ended'`
	lockSortedByID = ` ORDER BY s.id FOR UPDATE OF s`

	// unlessQueued locks none of them if a scope has a queue. The second pipeline then locks them.
	unlessQueued = `)) AND NOT EXISTS (SELECT 1 FROM scope q WHERE q.id = ANY(@scopes::bytea[]) AND q.queued > 0)` + lockSortedByID
)

// queueEntriesQuery selects the first @first entries of each kind in each queue, so its cost does
// not grow with the queue. It selects the queues of b.Whole completely.
func queueEntriesQuery(b store.Batch) string {
	first := func(kind store.QueueSection, limit string) string {
		return `(SELECT * FROM place WHERE scope_id = s.id AND standing <> 'past' AND standing = '` + string(kind) + `' ORDER BY order_at, waiter LIMIT ` + limit + `)`
	}
	arms := first(store.SectionNext, `@first::bigint`) + ` UNION ALL ` + first(store.SectionParked, `@first::bigint`)
	if len(b.Whole) > 0 {
		const upTo = `CASE WHEN s.id = ANY(@whole::bytea[]) THEN NULL ELSE `
		arms = first(store.SectionNext, upTo+`@first::bigint END`) + ` UNION ALL ` + first(store.SectionParked, upTo+`@first::bigint END`) +
			` UNION ALL ` + first(store.SectionAside, upTo+`0 END`)
	}
	all := `SELECT p.scope_id, p.waiter, p.session, p.order_at, false AS overdue FROM scope s CROSS JOIN LATERAL (` + arms + `) p
		WHERE s.id = ANY(@scopes::bytea[]) AND s.queued > 0`
	if b.Overdue {
		all += overdueEntries
	}
	return all
}

// overdueEntries adds the entries whose wait or session has expired. It uses the start time of the
// transaction, because two statements must find the same entries.
const overdueEntries = ` UNION ALL (SELECT o.scope_id, o.waiter, o.session, o.order_at, true FROM (
		SELECT * FROM place WHERE standing <> 'past' AND wait_until <= now()
		UNION SELECT p.* FROM session v JOIN place p ON p.session = v.id AND p.standing <> 'past'
		 WHERE v.ended <> '' OR v.expires_at <= now() OR v.expires_at > now() + @far::interval) o
	WHERE o.scope_id = ANY(@scopes::bytea[]) ORDER BY o.order_at, o.waiter LIMIT @most::bigint)`

func (s *Store) loadQueryArgs(l *pendingLoad) pgx.NamedArgs {
	b := l.batch
	whole, _ := scopeArrays(b.Whole)
	return pgx.NamedArgs{
		"sessions": emptyIfNil(b.Sessions), "nodes": emptyIfNil(b.Nodes), "scopes": l.ids, "named": emptyIfNil(b.Waiters),
		"keys": keyIDs(b.Keys), "first": l.heads, "whole": whole, "far": s.cfg.MaxTTL, "most": store.OverdueLimit,
	}
}

// queueNamedWaiterReads asks for the requests that the batch names, and for the leases of its
// lineages, which could close a deadlock cycle.
func queueNamedWaiterReads(p *pgx.Batch, b store.Batch) {
	if len(b.Waiters) > 0 {
		p.Queue(`SELECT w.body FROM waiter w WHERE w.id = ANY($1::text[])`, b.Waiters)
	}
	if len(b.Lineages) > 0 {
		p.Queue(`SELECT `+sqlread.LeaseColumns+` FROM lease l WHERE l.lineage = ANY($1::text[]) AND l.lineage <> '' AND l.state <> 'ended'`, b.Lineages)
	}
}

func readNamedWaiters(r pgx.BatchResults, l *store.Loaded, b store.Batch) error {
	if len(b.Waiters) > 0 {
		rows, err := r.Query()
		named, err := collectRows(rows, err, sqlread.ScanWaiter)
		if err != nil {
			return err
		}
		for _, w := range named {
			l.Know(w)
		}
	}
	if len(b.Lineages) == 0 {
		return nil
	}
	lineageLeases, err := readNextRows(r, sqlread.ScanLease)
	l.LineageLeases = lineageLeases
	return err
}

// queueSessionLocks locks the sessions. With queues, it also locks those of the waiters and reads
// the queues. Without, it locks nothing if a scope has a queue.
func (s *Store) queueSessionLocks(p *pgx.Batch, l *pendingLoad, queues bool) {
	b, args := l.batch, s.loadQueryArgs(l)
	wanted := sessionsQueryHead
	if len(b.Keys) > 0 {
		wanted += keyOwnerSessions
	}
	if !queues {
		p.Queue(wanted+unlessQueued, args)
		return
	}
	p.Queue(wanted+` UNION ALL SELECT w.session FROM waiter w WHERE w.id = ANY(@named::text[])
		UNION ALL SELECT h.session FROM (`+queueEntriesQuery(b)+`) h))`+lockSortedByID, args)
	// A set is in many queues, and its body is sent once.
	p.Queue(`SELECT array_agg(h.scope_id), h.overdue, (SELECT w.body FROM waiter w WHERE w.id = h.waiter) FROM (`+queueEntriesQuery(b)+`) h
		GROUP BY h.overdue, h.order_at, h.waiter ORDER BY h.overdue, h.order_at, h.waiter`, args)
}

// runSecondLoadPipeline loads what the first pipeline could not, if anything: the sessions with the
// queues, the candidates for a deadlock cycle, and the clock once more.
func (s *Store) runSecondLoadPipeline(ctx context.Context, conn *pgxpool.Conn, l *pendingLoad) error {
	b := l.batch
	queues, cycles := l.Queued() && !l.withQueues, b.Rings || len(l.LineageLeases) > 0
	if !queues && !cycles {
		return nil
	}
	p := &pgx.Batch{}
	if queues {
		s.queueSessionLocks(p, l, true)
	}
	if cycles {
		queueDeadlockReads(p, emptyIfNil(b.Lineages))
	}
	p.Queue(statusQuery)
	if err := preparePipeline(ctx, conn.Conn(), p); err != nil {
		return err
	}
	results := conn.SendBatch(ctx, p)
	err := readSecondLoadPipeline(results, &l.Loaded, queues, cycles)
	closeErr := results.Close()
	if err == nil {
		err = translateError(closeErr)
	}
	return err
}

func readSecondLoadPipeline(r pgx.BatchResults, l *store.Loaded, queues, cycles bool) error {
	if queues {
		if err := readSessions(r, l); err != nil {
			return err
		}
		if err := readQueueEntries(r, l); err != nil {
			return err
		}
	}
	if cycles {
		if err := readDeadlockCandidates(r, l); err != nil {
			return err
		}
	}
	return readStatus(r, l)
}

func readQueueEntries(r pgx.BatchResults, l *store.Loaded) error {
	type loaded struct {
		scopes  [][]byte
		overdue bool
		waiter  waitqueue.Waiter
	}
	entries, err := readNextRows(r, func(row sqlread.Row) (p loaded, err error) {
		var body string
		if err = row.Decode(&p.scopes, &p.overdue, &body); err != nil {
			return p, err
		}
		p.waiter, err = store.DecodeWaiter(body)
		return p, err
	})
	for _, p := range entries {
		// A session that ended between the two statements is not locked: its waiters
		// are loaded by the next sweep.
		if _, locked := l.Sessions[p.waiter.Session]; !locked && p.overdue {
			continue
		}
		for _, id := range p.scopes {
			l.Stand(scope.ID(id), p.waiter, p.overdue)
		}
	}
	return err
}

// lineageAncestors lists the operations that wait and are a part of others, each with itself
// and all of those: what lease.Wholes says.
const lineageAncestors = `WITH RECURSIVE whole(part, lineage) AS (
		SELECT w.lineage, w.lineage FROM waiter w WHERE w.lineage <> '' AND w.state = 'waiting' AND w.lineage LIKE '%/%'
		UNION SELECT part, left(lineage, -position('/' IN reverse(lineage))) FROM whole WHERE lineage LIKE '%/%') `

// The leases of the operations that are named or wait, and the waiters that could be part of a
// deadlock cycle.
const (
	lineageLeasesQuery = lineageAncestors + `SELECT ` + sqlread.LeaseColumns + ` FROM lease l WHERE l.lineage <> '' AND l.state <> 'ended' AND l.lineage IN (
		SELECT unnest($1::text[]) UNION SELECT lineage FROM whole
		UNION SELECT w.lineage FROM waiter w WHERE w.lineage <> '' AND w.state = 'waiting') ORDER BY l.id`
	deadlockCandidatesQuery = lineageAncestors + `SELECT r.body FROM (
		SELECT w.order_at, w.id, w.body FROM waiter w WHERE w.several AND w.state = 'waiting'
		UNION ALL SELECT w.order_at, w.id, w.body FROM waiter w WHERE NOT w.several AND w.state = 'waiting' AND w.lineage <> ''
		  AND (EXISTS (SELECT 1 FROM lease l WHERE l.lineage = w.lineage AND l.lineage <> '' AND l.state <> 'ended')
		  OR w.lineage IN (SELECT h.part FROM whole h JOIN lease l ON l.lineage = h.lineage AND l.lineage <> '' AND l.state <> 'ended'))) r
		ORDER BY r.order_at, r.id`
)

// queueDeadlockReads reads the leases before and after the waiters: the statements have
// snapshots of their own, and only an operation that held a lease all the time can be in a deadlock.
func queueDeadlockReads(p *pgx.Batch, lineages []string) {
	p.Queue(lineageLeasesQuery, lineages)
	p.Queue(deadlockCandidatesQuery)
	p.Queue(lineageLeasesQuery, lineages)
}

func readDeadlockCandidates(r pgx.BatchResults, l *store.Loaded) error {
	before, err := readNextRows(r, sqlread.ScanLease)
	if err != nil {
		return err
	}
	if l.Ring, err = readNextRows(r, sqlread.ScanWaiter); err != nil {
		return err
	}
	l.LineageLeases, err = readNextRows(r, sqlread.ScanLease)
	l.LineageLeases = slices.DeleteFunc(l.LineageLeases, func(now lease.Lease) bool {
		return !slices.ContainsFunc(before, func(was lease.Lease) bool { return was.ID == now.ID })
	})
	return err
}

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
		columnArray(entries, func(p queueEntry) string { return string(store.SectionOf(p.Waiter, p.scope)) }),
		columnArray(entries, func(p queueEntry) time.Time { return p.OrderAt }),
		columnArray(entries, func(p queueEntry) time.Time { return p.WaitUntil }),
		columnArray(entries, func(p queueEntry) string { return p.Session }),
	}
}

func (s *Store) Ahead(ctx context.Context, sc scope.Scope, before waitqueue.Key, most, limit int) (int, []waitqueue.Waiter, error) {
	const ahead = ` FROM place p WHERE p.scope_id = $1 AND p.standing <> 'past' AND p.standing = 'next' AND (p.order_at, p.waiter) < ($2, $3)
		ORDER BY p.order_at DESC, p.waiter DESC LIMIT $4`
	var n int
	var nearest []waitqueue.Waiter
	id := sc.ID()
	err := s.pool.inSnapshot(ctx, func(tx pgx.Tx) error {
		err := tx.QueryRow(ctx, `SELECT count(*) FROM (SELECT 1`+ahead+`) a`, id[:], before.At, before.ID, most).Scan(&n)
		if err != nil || limit == 0 {
			return translateError(err)
		}
		nearest, err = queryRows(ctx, tx, sqlread.ScanWaiter, `SELECT w.body FROM (SELECT p.waiter, p.order_at`+ahead+`) a JOIN waiter w ON w.id = a.waiter
			ORDER BY a.order_at DESC, a.waiter DESC`, id[:], before.At, before.ID, limit)
		return err
	})
	return n, nearest, err
}

func (s *Store) Ring(ctx context.Context) ([]waitqueue.Waiter, []lease.Lease, error) {
	var waiters []waitqueue.Waiter
	var held []lease.Lease
	err := s.pool.inSnapshot(ctx, func(tx pgx.Tx) (err error) {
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
