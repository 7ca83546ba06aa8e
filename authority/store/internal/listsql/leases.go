package listsql

import (
	"fmt"
	"time"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
)

const notEnded = `l.state <> 'ended'` // must match the predicate of the partial indexes

const endedAfter = `l.state = 'ended' AND l.ended_at > ?` // likewise

// Leases returns the query for these columns of the table lease, named l.
func (d Dialect) Leases(columns string, f store.LeaseFilter) List {
	var after store.Cursor
	if f.After != nil {
		after = *f.After
	}
	order, last := `l.id`, any(after.ID)
	if f.ByEpoch() {
		order, last = `l.epoch`, int64(after.Epoch)
	} else if !f.Ended { // not by the primary key: few of its leases have not ended
		order = fmt.Sprintf(d.Unsorted, order)
	}
	where := allOf(d.leaseConditions(f), onlyIf(f.After != nil, sqlCondition(order+` < ?`, last)))
	return List{parts: []Query{d.buildQuery(`SELECT `+columns+` FROM lease l`, where, ` ORDER BY `+order+` DESC`)}, limit: f.Limit}
}

// CountLeases returns the query for one number.
func (d Dialect) CountLeases(f store.LeaseFilter) Query {
	return d.buildCountQuery(`lease l`, d.leaseConditions(f), f.MaxCount)
}

// LeaseIDBefore returns the query for one id or none.
func (d Dialect) LeaseIDBefore(id string, n int) Query {
	return d.buildQuery(`SELECT l.id FROM lease l`, onlyIf(id != "", sqlCondition(`l.id < ?`, id)), fmt.Sprintf(` ORDER BY l.id DESC LIMIT 1 OFFSET %d`, n-1))
}

// CountEndsAfter returns the query for the number of leases that have ended after a time. It stops at most.
func (d Dialect) CountEndsAfter(t time.Time, most int) Query {
	return d.buildCountQuery(`lease l`, sqlCondition(endedAfter, d.Time(t)), most)
}

// HeldBySession returns the query for rows of a session and a number.
func (d Dialect) HeldBySession(of store.Selection) Query {
	return d.buildQuery(`SELECT l.session, count(*) FROM lease l`, d.leaseConditions(store.LeaseFilter{Scopes: of}), ` GROUP BY l.session`)
}

// CountClosed returns the query for one number.
func (d Dialect) CountClosed(of store.Selection) Query {
	return d.buildQuery(`SELECT count(*) FROM scope c`, allOf(sqlCondition(`c.state <> 'open'`), d.matchesSelection(`c.name`, of)), ``)
}

// ClosedAfter returns the query for one page of closed scopes.
func (d Dialect) ClosedAfter(columns string, of store.Selection, after scope.ID, limit int) List {
	closed := allOf(sqlCondition(`c.state <> 'open'`), sqlCondition(`c.id > ?`, after[:]), d.matchesSelection(`c.name`, of))
	return List{parts: []Query{d.buildQuery(`SELECT `+columns+` FROM scope c`, closed, ` ORDER BY c.id`)}, limit: limit}
}

func (d Dialect) leaseConditions(f store.LeaseFilter) condition {
	id := f.Scope.ID()
	return allOf(
		onlyIf(!f.Ended, sqlCondition(notEnded)), onlyIf(!f.Scope.IsZero(), sqlCondition(`l.scope_id = ?`, id[:])), d.matchesSelection(`l.scope`, f.Scopes.OfTenant(f.Tenant)),
		equalIfSet(`l.node`, f.Node), d.matchesLeaseState(f.State), matchesHolder(store.HolderKindColumn, `l.holder_id`, f.Holder),
		onlyIf(!f.AliveAfter.IsZero(), d.wasAliveAfter(f.AliveAfter)),
		onlyIf(!f.AcquiredBefore.IsZero(), sqlCondition(`l.acquired_at < ?`, d.Time(f.AcquiredBefore))),
		onlyIf(f.FromID != "", sqlCondition(`l.id >= ?`, f.FromID)), d.matchesLease(f.Search))
}

func (d Dialect) wasAliveAfter(t time.Time) condition {
	if d.FewEnds {
		const held, ended = `SELECT l.id FROM lease l WHERE ` + notEnded, `SELECT l.id FROM lease l WHERE ` + endedAfter
		return sqlCondition(`l.id IN (`+held+` UNION ALL `+ended+`)`, d.Time(t))
	}
	return anyOf(sqlCondition(notEnded), sqlCondition(endedAfter, d.Time(t)))
}

func (d Dialect) isSharedLease() condition {
	return sqlCondition(fmt.Sprintf(d.First, `l.slots`)+` >= ?`, lease.FirstSharedSlot)
}

// matchesLeaseState keeps a list of ended leases away from the index of their ends. That index has nearly
// all rows, in another order, so SQLite would read and sort them all for one page.
func (d Dialect) matchesLeaseState(state lease.State) condition {
	if state == lease.Ended {
		return notTrue(sqlCondition(notEnded))
	}
	return equalIfSet(`l.state`, state)
}
