package sqlread

import (
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/scope"
)

// Changes selects what ScanChange reads, from the table changed named c. It has no join, for which a
// planner might read a whole table.
const Changes = `SELECT c.seq, c.lowered, coalesce((SELECT name FROM scope WHERE id = c.id), ''), coalesce((SELECT ordinal FROM scope WHERE id = c.id), 0),
	coalesce((SELECT body FROM idempotency WHERE id = c.id), '') FROM changed c`

// ScanChange reads a row of Changes. It has only a position if its record was deleted.
func ScanChange(r Row) (c store.ChangedRecord, err error) {
	var name, body string
	var ordinal int64
	if err = r.Decode(&c.Position, &c.LoweredAt, &name, &ordinal, &body); err != nil {
		return c, err
	}
	if c.Ordinal = uint64(ordinal); name != "" {
		c.Scope, err = scope.Parse(name)
	} else if body != "" {
		c.Key, err = store.DecodeKey(body)
	}
	return c, err
}
