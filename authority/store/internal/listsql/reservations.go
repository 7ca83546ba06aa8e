package listsql

import (
	"fmt"
	"slices"

	"github.com/forgeyard/concurrency/authority/store"
)

const alive = `r.state IN ('pending', 'active')`

// Reservations are the queries for the reservations of one filter. The table reservation is named r.
type Reservations struct {
	d       Dialect
	f       store.ReservationFilter
	freezes []string
}

// Reservations prepares the queries of f. SQL cannot tell whether two patterns overlap, so it first
// reads the patterns of the freezes with texts, if f selects scopes.
func (d Dialect) Reservations(f store.ReservationFilter, texts func(Query) ([]string, error)) (Reservations, error) {
	if len(f.Scopes) == 0 {
		return Reservations{d: d, f: f}, nil
	}
	patterns, err := texts(d.buildQuery(`SELECT DISTINCT r.covers FROM reservation r`, allOf(sqlCondition(`r.kind = 'freeze'`), onlyIf(!f.Ended, sqlCondition(alive))), ``))
	return Reservations{d, f, slices.DeleteFunc(patterns, func(p string) bool { return !f.Scopes.Selects(p) })}, err
}

// List returns the queries for these columns.
func (p Reservations) List(columns string) List {
	part := func(where condition) func(*store.Cursor) Query {
		return func(after *store.Cursor) Query {
			order := `r.id`
			if !p.f.Ended { // not by the primary key: few reservations are alive
				order = fmt.Sprintf(p.d.Unsorted, order)
			}
			if after != nil {
				where = allOf(where, sqlCondition(order+` < ?`, after.ID))
			}
			return p.d.buildQuery(`SELECT `+columns+` FROM reservation r`, allOf(where, p.filterConditions()), ` ORDER BY `+order+` DESC`)
		}
	}
	open := p.aliveCondition()
	if p.f.Ended && !p.f.AsOf.IsZero() {
		open = anyOf(open, sqlCondition(`r.ended_at > ?`, p.d.Time(p.f.AsOf)))
	}
	return newOpenThenEndedList(p.f.After, p.f.Limit, p.f.Ended, part(open), part(notTrue(open)))
}

// Count returns the query for one number.
func (p Reservations) Count() Query {
	return p.d.buildQuery(`SELECT count(*) FROM reservation r`, allOf(onlyIf(!p.f.Ended, p.aliveCondition()), p.filterConditions()), ``)
}

func (p Reservations) aliveCondition() condition {
	unexpired := sqlCondition(`(`+fmt.Sprintf(p.d.NoTime, `r.expires_at`)+` OR r.expires_at > ?)`, p.d.Time(p.f.AsOf))
	return allOf(sqlCondition(alive), onlyIf(!p.f.AsOf.IsZero(), unexpired))
}

func (p Reservations) filterConditions() condition {
	return allOf(equalIfSet(`r.id`, p.f.ID), equalIfSet(`r.tenant`, p.f.Tenant), equalIfSet(`r.kind`, p.f.Kind), equalIfSet(`r.covers`, p.f.On),
		anyOf(p.d.matchesSelection(`r.covers`, p.f.Scopes), p.d.inList(`r.covers`, p.freezes)))
}
