package postgres

import (
	"context"
	"slices"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/authority/store/internal/sqlread"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/shared/waitqueue"
)

// Where nobody waits a transaction pays one look at the locked rows for it. The
// first that finds somebody comes back once for the queues; as long as somebody
// waits they are asked for at once.

// One sorted statement locks all sessions of a transaction: the named ones, and those of
// the nodes, the holders and the waiters.
const (
	sessions = `SELECT ` + sqlread.SessionColumns + ` FROM session s WHERE s.id = ANY(ARRAY(SELECT unnest(@sessions::text[])
		UNION ALL SELECT n.id FROM session n WHERE n.node = ANY(@nodes::text[]) AND n.ended = ''
		UNION ALL SELECT l.session FROM lease l WHERE l.scope_id = ANY(@scopes::bytea[]) AND l.state <> 'ended'`
	inOrder = ` ORDER BY s.id FOR UPDATE OF s`

	// unqueued locks none of them when somebody waits: then they are for the second
	// pipeline.
	unqueued = `)) AND NOT EXISTS (SELECT 1 FROM scope q WHERE q.id = ANY(@scopes::bytea[]) AND q.queued > 0)` + inOrder
)

// places are the first ones of each queue, @first of each kind; what they cost
// does not grow with the queue. Some queues are wanted as a whole.
func places(b store.Batch) string {
	first := func(kind store.Place, limit string) string {
		return `(SELECT * FROM place WHERE scope_id = s.id AND standing <> 'past' AND standing = '` + string(kind) + `' ORDER BY order_at, waiter LIMIT ` + limit + `)`
	}
	arms := first(store.PlaceNext, `@first::bigint`) + ` UNION ALL ` + first(store.PlaceParked, `@first::bigint`)
	if len(b.Whole) > 0 {
		const upTo = `CASE WHEN s.id = ANY(@whole::bytea[]) THEN NULL ELSE `
		arms = first(store.PlaceNext, upTo+`@first::bigint END`) + ` UNION ALL ` + first(store.PlaceParked, upTo+`@first::bigint END`) +
			` UNION ALL ` + first(store.PlaceAside, upTo+`0 END`)
	}
	all := `SELECT p.scope_id, p.waiter, p.session, p.order_at, false AS overdue FROM scope s CROSS JOIN LATERAL (` + arms + `) p
		WHERE s.id = ANY(@scopes::bytea[]) AND s.queued > 0`
	if b.Overdue {
		all += overdue
	}
	return all
}

// overdue are the places of those whose time or session is over, by the time at
// which the transaction began: two statements have to find the same.
const overdue = ` UNION ALL (SELECT o.scope_id, o.waiter, o.session, o.order_at, true FROM (
		SELECT * FROM place WHERE standing <> 'past' AND wait_until <= now()
		UNION SELECT p.* FROM session v JOIN place p ON p.session = v.id AND p.standing <> 'past'
		 WHERE v.ended <> '' OR v.expires_at <= now() OR v.expires_at > now() + @far::interval) o
	WHERE o.scope_id = ANY(@scopes::bytea[]) ORDER BY o.order_at, o.waiter LIMIT @most::bigint)`

// needs are the arguments of the statements above.
func (s *Store) needs(l *loading) pgx.NamedArgs {
	b := l.batch
	whole, _ := scopeArrays(b.Whole)
	return pgx.NamedArgs{
		"sessions": nonNil(b.Sessions), "nodes": nonNil(b.Nodes), "scopes": l.ids, "named": nonNil(b.Waiters),
		"keys": keyIDs(b.Keys), "first": l.heads, "whole": whole, "far": s.cfg.MaxTTL, "most": store.OverdueLimit,
	}
}

// queueNamed asks for the requests that are named, and for what the operations
// hold that could close a ring.
func queueNamed(p *pgx.Batch, b store.Batch) {
	if len(b.Waiters) > 0 {
		p.Queue(`SELECT w.body FROM waiter w WHERE w.id = ANY($1::text[])`, b.Waiters)
	}
	if len(b.Lineages) > 0 {
		p.Queue(`SELECT `+sqlread.LeaseColumns+` FROM lease l WHERE l.lineage = ANY($1::text[]) AND l.lineage <> '' AND l.state <> 'ended'`, b.Lineages)
	}
}

func readNamed(r pgx.BatchResults, l *store.Loaded, b store.Batch) error {
	if len(b.Waiters) > 0 {
		rows, err := r.Query()
		named, err := collect(rows, err, sqlread.ScanWaiter)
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
	rows, err := r.Query()
	l.Kin, err = collect(rows, err, sqlread.ScanLease)
	return err
}

// queueSessions asks for the sessions: with those of the waiters and the queues,
// or only if there are none.
func (s *Store) queueSessions(p *pgx.Batch, l *loading, queues bool) {
	b, args := l.batch, s.needs(l)
	wanted := sessions
	if len(b.Keys) > 0 {
		wanted += owners
	}
	if !queues {
		p.Queue(wanted+unqueued, args)
		return
	}
	p.Queue(wanted+` UNION ALL SELECT w.session FROM waiter w WHERE w.id = ANY(@named::text[])
		UNION ALL SELECT h.session FROM (`+places(b)+`) h))`+inOrder, args)
	p.Queue(`SELECT h.scope_id, h.overdue, w.body FROM (`+places(b)+`) h JOIN waiter w ON w.id = h.waiter
		ORDER BY h.overdue, h.order_at, h.waiter`, args)
}

// loadRest is the second pipeline, where one is needed: the sessions with the
// queues, who could be part of a ring, and the clock once more.
func (s *Store) loadRest(ctx context.Context, conn *pgxpool.Conn, l *loading) error {
	b := l.batch
	queues, ring := l.Queued() && !l.crowded, b.Rings || len(l.Kin) > 0
	if !queues && !ring {
		return nil
	}
	p := &pgx.Batch{}
	if queues {
		s.queueSessions(p, l, true)
	}
	if ring {
		queueRing(p, nonNil(b.Lineages))
	}
	p.Queue(standingQuery)
	if err := prepareAll(ctx, conn.Conn(), p); err != nil {
		return err
	}
	results := conn.SendBatch(ctx, p)
	err := readRest(results, &l.Loaded, queues, ring)
	if closeErr := results.Close(); err == nil {
		err = translate(closeErr)
	}
	return err
}

func readRest(r pgx.BatchResults, l *store.Loaded, queues, ring bool) error {
	if queues {
		if err := readSessions(r, l); err != nil {
			return err
		}
		if err := readPlaces(r, l); err != nil {
			return err
		}
	}
	if ring {
		if err := readRing(r, l); err != nil {
			return err
		}
	}
	return readStanding(r, l)
}

func readPlaces(r pgx.BatchResults, l *store.Loaded) error {
	type loaded struct {
		scope   scope.ID
		overdue bool
		waiter  waitqueue.Waiter
	}
	rows, err := r.Query()
	places, err := collect(rows, err, func(row sqlread.Row) (p loaded, err error) {
		var id []byte
		var body string
		if err = row.Decode(&id, &p.overdue, &body); err != nil {
			return p, err
		}
		copy(p.scope[:], id)
		p.waiter, err = store.DecodeWaiter(body)
		return p, err
	})
	for _, p := range places {
		// A session that ended between the two statements is not locked: its waiters
		// come with the next look.
		if _, locked := l.Sessions[p.waiter.Session]; locked || !p.overdue {
			l.Stand(p.scope, p.waiter, p.overdue)
		}
	}
	return err
}

// wholes lists the operations that wait and are a part of others, each with itself
// and all of those: what lease.Wholes says.
const wholes = `WITH RECURSIVE whole(part, lineage) AS (
		SELECT w.lineage, w.lineage FROM waiter w WHERE w.lineage <> '' AND w.state = 'waiting' AND w.lineage LIKE '%/%'
		UNION SELECT part, left(lineage, -position('/' IN reverse(lineage))) FROM whole WHERE lineage LIKE '%/%') `

// kin are the leases of operations that were asked for or wait, ring the waiters
// who could be part of a ring.
const (
	kin = wholes + `SELECT ` + sqlread.LeaseColumns + ` FROM lease l WHERE l.lineage <> '' AND l.state <> 'ended' AND l.lineage IN (
		SELECT unnest($1::text[]) UNION SELECT lineage FROM whole
		UNION SELECT w.lineage FROM waiter w WHERE w.lineage <> '' AND w.state = 'waiting') ORDER BY l.id`
	ring = wholes + `SELECT r.body FROM (
		SELECT w.order_at, w.id, w.body FROM waiter w WHERE w.several AND w.state = 'waiting'
		UNION ALL SELECT w.order_at, w.id, w.body FROM waiter w WHERE NOT w.several AND w.state = 'waiting' AND w.lineage <> ''
		  AND (EXISTS (SELECT 1 FROM lease l WHERE l.lineage = w.lineage AND l.lineage <> '' AND l.state <> 'ended')
		  OR w.lineage IN (SELECT h.part FROM whole h JOIN lease l ON l.lineage = h.lineage AND l.lineage <> '' AND l.state <> 'ended'))) r
		ORDER BY r.order_at, r.id`
)

// queueRing reads the leases before and after the waiters: the statements have
// snapshots of their own, and only who held something all the time can be stuck.
func queueRing(p *pgx.Batch, lineages []string) {
	p.Queue(kin, lineages)
	p.Queue(ring)
	p.Queue(kin, lineages)
}

func readRing(r pgx.BatchResults, l *store.Loaded) error {
	rows, err := r.Query()
	before, err := collect(rows, err, sqlread.ScanLease)
	if err != nil {
		return err
	}
	rows, err = r.Query()
	if l.Ring, err = collect(rows, err, sqlread.ScanWaiter); err != nil {
		return err
	}
	rows, err = r.Query()
	l.Kin, err = collect(rows, err, sqlread.ScanLease)
	l.Kin = slices.DeleteFunc(l.Kin, func(now lease.Lease) bool {
		return !slices.ContainsFunc(before, func(was lease.Lease) bool { return was.ID == now.ID })
	})
	return err
}
