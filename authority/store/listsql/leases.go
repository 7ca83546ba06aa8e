package listsql

import (
	"fmt"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/scope"
)

const notEnded = `l.state <> 'ended'` // in these words the indexes have it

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
	where := all(d.leases(f), when(f.After != nil, is(order+` < ?`, last)))
	return List{parts: []Query{d.query(`SELECT `+columns+` FROM lease l`, where, ` ORDER BY `+order+` DESC`)}, limit: f.Limit}
}

// CountLeases returns the query for one number.
func (d Dialect) CountLeases(f store.LeaseFilter) Query {
	return d.query(`SELECT count(*) FROM lease l`, d.leases(f), ``)
}

// HeldBySession returns the query for rows of a session and a number.
func (d Dialect) HeldBySession(of store.Selection) Query {
	return d.query(`SELECT l.session, count(*) FROM lease l`, d.leases(store.LeaseFilter{Scopes: of}), ` GROUP BY l.session`)
}

// CountClosed returns the query for one number.
func (d Dialect) CountClosed(of store.Selection) Query {
	return d.query(`SELECT count(*) FROM scope c`, all(is(`c.state <> 'open'`), d.selected(`c.name`, of)), ``)
}

// ClosedAfter returns the query for one page of closed scopes.
func (d Dialect) ClosedAfter(columns string, of store.Selection, after scope.ID, limit int) List {
	closed := all(is(`c.state <> 'open'`), is(`c.id > ?`, after[:]), d.selected(`c.name`, of))
	return List{parts: []Query{d.query(`SELECT `+columns+` FROM scope c`, closed, ` ORDER BY c.id`)}, limit: limit}
}

func (d Dialect) leases(f store.LeaseFilter) condition {
	id := f.Scope.ID()
	return all(
		when(!f.Ended, is(notEnded)), when(!f.Scope.IsZero(), is(`l.scope_id = ?`, id[:])), d.selected(`l.scope`, f.Scopes.OfTenant(f.Tenant)),
		equal(`l.node`, f.Node), equal(`l.state`, f.State), heldBy(store.HolderKindColumn, `l.holder_id`, f.Holder),
		when(!f.AliveAfter.IsZero(), anyOf(is(notEnded), is(`l.state = 'ended' AND l.ended_at > ?`, d.Time(f.AliveAfter)))),
		when(f.FromID != "", is(`l.id >= ?`, f.FromID)), d.search(f.Search, `l.scope`, `l.holder_kind || ':' || l.holder_id`, `l.node`, `l.id`))
}
