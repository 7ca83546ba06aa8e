package listsql

import (
	"fmt"
	"time"

	"github.com/forgeyard/concurrency/authority/store"
)

const (
	isWaiting        = `w.state = 'waiting'`
	inQueue          = `p.standing <> 'past'`
	fromQueueEntries = ` FROM place p JOIN waiter w ON w.id = p.waiter`
)

// Waiters returns the queries for the bodies of requests. Those of one scope are found by the
// indexes of the table place.
func (d Dialect) Waiters(f store.WaiterFilter) List {
	return newOpenThenEndedList(f.After, f.Limit, f.Ended,
		func(after *store.Cursor) Query { return d.waitingRequestsQuery(f, after) },
		func(after *store.Cursor) Query { return d.endedRequestsQuery(f, after) })
}

func (d Dialect) waitingRequestsQuery(f store.WaiterFilter, after *store.Cursor) Query {
	from := ` FROM waiter w`
	where := sqlCondition(isWaiting)
	order := `w.order_at, w.id`
	id := f.Scope.ID()
	if f.Ended && !f.AsOf.IsZero() {
		where = allOf(d.waitsOrEndedAfter(f.AsOf), everWaitedForScope(f))
	} else if !f.Scope.IsZero() {
		from = fromQueueEntries
		where = sqlCondition(inQueue+` AND p.scope_id = ?`, id[:])
		order = `p.order_at, p.waiter`
	}
	if after != nil {
		where = allOf(where, sqlCondition(`(`+order+`) > (?, ?)`, d.Time(after.At), after.ID))
	}
	return d.buildQuery(`SELECT w.body`+from, allOf(where, d.waiterConditions(f)), ` ORDER BY `+order)
}

// waitsOrEndedAfter holds for the requests that wait, or have ended after a time. Each half has a partial
// index. SQLite uses them only in two queries, each of which repeats the predicate of its index.
func (d Dialect) waitsOrEndedAfter(t time.Time) condition {
	if d.HasTime == "" {
		return anyOf(sqlCondition(isWaiting), sqlCondition(`w.ended_at > ?`, d.Time(t)))
	}
	ended := `w.ended_at > ? AND ` + fmt.Sprintf(d.HasTime, `w.ended_at`)
	return sqlCondition(`w.id IN (SELECT w.id FROM waiter w WHERE `+isWaiting+` UNION ALL SELECT w.id FROM waiter w WHERE `+ended+`)`, d.Time(t))
}

func (d Dialect) endedRequestsQuery(f store.WaiterFilter, after *store.Cursor) Query {
	from := ` FROM waiter w`
	where := sqlCondition(`w.state <> 'waiting'`)
	order := `w.id`
	id := f.Scope.ID()
	if !f.Scope.IsZero() {
		from = fromQueueEntries
		where = sqlCondition(`p.standing = 'past' AND p.scope_id = ?`, id[:])
		order = `p.waiter`
	}
	if after != nil {
		where = allOf(where, sqlCondition(order+` < ?`, after.ID))
	}
	where = allOf(where, onlyIf(!f.AsOf.IsZero(), notTrue(sqlCondition(`w.ended_at > ?`, d.Time(f.AsOf)))), d.waiterConditions(f))
	return d.buildQuery(`SELECT w.body`+from, where, ` ORDER BY `+order+` DESC`)
}

// CountWaiters returns the query for one number.
func (d Dialect) CountWaiters(f store.WaiterFilter) Query {
	from, where := ` FROM waiter w`, sqlCondition(isWaiting)
	id := f.Scope.ID()
	if f.Ended {
		where = everWaitedForScope(f)
	} else if !f.Scope.IsZero() {
		from, where = fromQueueEntries, sqlCondition(inQueue+` AND p.scope_id = ?`, id[:])
	}
	return d.buildQuery(`SELECT count(*)`+from, allOf(where, d.waiterConditions(f)), ``)
}

// Positions returns the query for rows of a request, the id of a scope and a position.
func (d Dialect) Positions(requests []string) Query {
	named := d.inList(`n.waiter`, requests)
	return d.buildQuery(`SELECT n.waiter, n.scope_id, n.position FROM (
		SELECT p.waiter, p.scope_id, row_number() OVER (PARTITION BY p.scope_id ORDER BY p.order_at, p.waiter) AS position FROM place p
		 WHERE `+inQueue+` AND p.scope_id IN (SELECT n.scope_id FROM place n WHERE `+named.text+`)) n`,
		sqlCondition(named.text, named.args[0], named.args[0]), ``)
}

// everWaitedForScope holds for the requests that wait or have waited for the scope of the filter. Each half
// has its own index.
func everWaitedForScope(f store.WaiterFilter) condition {
	id := f.Scope.ID()
	return onlyIf(!f.Scope.IsZero(), sqlCondition(`w.id IN (SELECT p.waiter FROM place p WHERE `+inQueue+` AND p.scope_id = ?
		UNION ALL SELECT p.waiter FROM place p WHERE p.standing = 'past' AND p.scope_id = ?)`, id[:], id[:]))
}

// waiterConditions has the conditions beside scope and part. The search looks only at the selected scopes
// of a request, so that it reveals nothing about the others.
func (d Dialect) waiterConditions(f store.WaiterFilter) condition {
	kind := d.Member(`w.body`, "holder", "kind")
	id := d.Member(`w.body`, "holder", "id")
	asked := allOf(d.matchesSelection(`c.name`, f.Scopes.OfTenant(f.Tenant)), d.matchesWaiter(f.Search))
	return allOf(
		onlyIf(f.IDs != nil, d.inList(`w.id`, f.IDs)), onlyIf(f.FromID != "", sqlCondition(`w.id >= ?`, f.FromID)),
		equalIfSet(`w.node`, f.Node), equalIfSet(`w.state`, f.State), matchesHolder(kind, id, f.Holder),
		onlyIf(f.Parked, sqlCondition(`EXISTS (SELECT 1 FROM place a WHERE a.waiter = w.id AND a.standing IN ('parked', 'aside'))`)),
		onlyIf(asked.text != "", sqlCondition(`EXISTS (SELECT 1 FROM place a JOIN scope c ON c.id = a.scope_id WHERE a.waiter = w.id AND `+asked.text+`)`, asked.args...)))
}

// Refusals returns the query for the bodies of the latest requests that have ended without a grant.
func (d Dialect) Refusals(of store.Selection, limit int) List {
	rows := d.buildQuery(`SELECT body FROM refusal`, d.matchesSelection(`scope`, of), ` ORDER BY at DESC, id DESC`)
	return List{parts: []Query{rows}, limit: limit}
}
