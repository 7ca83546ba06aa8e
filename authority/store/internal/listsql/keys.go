package listsql

import "github.com/forgeyard/concurrency/authority/store"

const noOutcome = `i.state IN ('in-progress', 'unknown')` // must match the predicate of a partial index

// Keys returns the queries for these columns of the table idempotency, named i.
func (d Dialect) Keys(columns string, f store.KeyFilter) List {
	part := func(where condition) func(*store.Cursor) Query {
		return func(after *store.Cursor) Query {
			if after != nil {
				at := d.Time(after.At)
				where = allOf(where, sqlCondition(`(i.begun_at < ? OR i.begun_at = ? AND i.id > ?)`, at, at, after.Hash))
			}
			return d.buildQuery(`SELECT `+columns+` FROM idempotency i`, allOf(where, d.keyConditions(f)), ` ORDER BY i.begun_at DESC, i.id`)
		}
	}
	open := sqlCondition(noOutcome)
	if !f.AsOf.IsZero() {
		open = anyOf(open, sqlCondition(`i.ended_at > ?`, d.Time(f.AsOf)))
	}
	return newOpenThenEndedList(f.After, f.Limit, !f.Open(), part(open), part(notTrue(open)))
}

// CountKeys returns the query for one number.
func (d Dialect) CountKeys(f store.KeyFilter) Query {
	return d.buildCountQuery(`idempotency i`, d.keyConditions(f), f.MaxCount)
}

func (d Dialect) keyConditions(f store.KeyFilter) condition {
	states := make([]string, len(f.States))
	for i, s := range f.States {
		states[i] = string(s)
	}
	return allOf(equalIfSet(`i.tenant`, f.Tenant), onlyIf(f.Tenants != nil, d.inList(`i.tenant`, f.Tenants)), equalIfSet(`i.operation`, f.Operation),
		equalIfSet(`i.attempt`, f.Attempt), onlyIf(len(states) > 0, d.inList(`i.state`, states)), onlyIf(f.Open(), sqlCondition(noOutcome)))
}
