package sqlread

import (
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/rules/refusal"
	"github.com/forgeyard/concurrency/shared/rules/waitqueue"
)

// ScanWaiter reads the column body of the table waiter.
func ScanWaiter(r Row) (waitqueue.Waiter, error) { return scanAndParse(r, store.DecodeWaiter) }

// ScanRefusal reads the column body of the table refusal.
func ScanRefusal(r Row) (refusal.Record, error) { return scanAndParse(r, refusal.Decode) }

// ScanPosition reads a row of listsql.Dialect.Positions.
func ScanPosition(r Row) (c Count[store.InQueue], err error) {
	var id []byte
	err = r.Decode(&c.key.Request, &id, &c.n)
	copy(c.key.Scope[:], id)
	return c, err
}

// ScanQuotaItem reads the id of a lease or a request, whether it waits, its session and its tenant.
func ScanQuotaItem(r Row) (u store.QuotaItem, err error) {
	err = r.Decode(&u.ID, &u.Waits, &u.Session, &u.Tenant)
	return u, err
}
