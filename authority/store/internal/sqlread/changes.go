package sqlread

import "github.com/forgeyard/concurrency/authority/store"

// Changes selects what ScanChange reads, from the table changed named c. It has no join, for which a
// planner might read a whole table.
const Changes = `SELECT c.seq, c.lowered, coalesce((SELECT name FROM scope WHERE id = c.id), ''), coalesce((SELECT epoch FROM scope WHERE id = c.id), 0),
	coalesce((SELECT ordinal FROM scope WHERE id = c.id), 0), coalesce((SELECT ordinal_epoch FROM scope WHERE id = c.id), 0),
	coalesce((SELECT lowering FROM scope WHERE id = c.id), ''), coalesce((SELECT body FROM idempotency WHERE id = c.id), '') FROM changed c`

// ScanChange reads a row of Changes. It has only a position if its record was deleted.
func ScanChange(r Row) (c store.ChangedRecord, err error) {
	var row ScopeRow
	var body string
	if err = r.Decode(&c.Position, &c.LoweredAt, &row.name, &row.epoch, &row.ordinal, &row.ordinalEpoch, &row.lowering, &body); err != nil {
		return c, err
	}
	if row.name != "" {
		rec, err := scopeTable.fromRow(&row)
		c.Scope = rec.Scope
		c.Ordinal = rec.Ordinal
		c.OrdinalState = rec.OrdinalState()
		return c, err
	}
	if body != "" {
		c.Key, err = store.DecodeKey(body)
	}
	return c, err
}
