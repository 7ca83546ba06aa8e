package sqlite

import (
	"context"
	"database/sql"
	"strings"
	"time"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/authority/store/internal/sqlread"
	"github.com/forgeyard/concurrency/authority/store/listsql"
	"github.com/forgeyard/concurrency/shared/idempotency"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/reservation"
	"github.com/forgeyard/concurrency/shared/waitqueue"
)

// listDialect uses GLOB, because LIKE ignores case (https://www.sqlite.org/lang_expr.html#like). The
// built-in lower() folds ASCII only (https://www.sqlite.org/lang_corefunc.html#lower).
func listDialect() listsql.Dialect {
	return listsql.Dialect{
		Mark: func(int) string { return "?" },
		Time: func(t time.Time) any { return toMicros(t) }, NoTime: `%s = 0`,
		Texts: func(texts []string) any { return toJSON(texts) }, In: `%s IN (SELECT value FROM json_each(?))`,
		Pattern: strings.NewReplacer("[", "[[]", "?", "[?]").Replace, Match: `%s GLOB ?`,
		Contains: `instr(lower(%s), ?) > 0`, Holder: `(w.body ->> '$.holder.%s')`, Unsorted: `+%s`,
	}
}

// newQueryRunner returns a function that runs a query and scans its rows.
func newQueryRunner[T any](ctx context.Context, db querier, scan sqlread.ScanFunc[T]) func(listsql.Query) ([]T, error) {
	return func(q listsql.Query) ([]T, error) {
		return queryRows(ctx, db, scan, q.Text, q.Args...)
	}
}

// readList reads all parts of a list in one snapshot.
func readList[T any](ctx context.Context, s *Store, l listsql.List, scan sqlread.ScanFunc[T]) (out []T, err error) {
	err = s.inSnapshot(ctx, func(tx *sql.Tx) error {
		out, err = listsql.Read(l, newQueryRunner(ctx, tx, scan))
		return err
	})
	return out, err
}

func (s *Store) queryCount(ctx context.Context, q listsql.Query) (int, error) {
	n, err := sqlread.ScanValue[int](decoder{s.read.QueryRowContext(ctx, q.Text, q.Args...)})
	return n, translateError(err)
}

// Leases implements store.Store.
func (s *Store) Leases(ctx context.Context, f store.LeaseFilter) ([]lease.Lease, error) {
	return readList(ctx, s, listDialect().Leases(sqlread.LeaseColumns, f), sqlread.ScanLease)
}

// CountLeases implements store.Store.
func (s *Store) CountLeases(ctx context.Context, f store.LeaseFilter) (int, error) {
	return s.queryCount(ctx, listDialect().CountLeases(f))
}

// Waiters implements store.Store.
func (s *Store) Waiters(ctx context.Context, f store.WaiterFilter) ([]waitqueue.Waiter, error) {
	return readList(ctx, s, listDialect().Waiters(f), sqlread.ScanWaiter)
}

// CountWaiters implements store.Store.
func (s *Store) CountWaiters(ctx context.Context, f store.WaiterFilter) (int, error) {
	return s.queryCount(ctx, listDialect().CountWaiters(f))
}

// Promises implements store.Store.
func (s *Store) Promises(ctx context.Context, f store.PromiseFilter) ([]reservation.Reservation, error) {
	queries, err := listDialect().Promises(f, newQueryRunner(ctx, s.read, sqlread.ScanValue[string]))
	if err != nil {
		return nil, err
	}
	return readList(ctx, s, queries.List(sqlread.ReservationColumns), sqlread.ScanReservation)
}

// CountPromises implements store.Store.
func (s *Store) CountPromises(ctx context.Context, f store.PromiseFilter) (int, error) {
	queries, err := listDialect().Promises(f, newQueryRunner(ctx, s.read, sqlread.ScanValue[string]))
	if err != nil {
		return 0, err
	}
	return s.queryCount(ctx, queries.Count())
}

// Keys implements store.Store.
func (s *Store) Keys(ctx context.Context, f store.KeyFilter) ([]idempotency.Record, error) {
	return readList(ctx, s, listDialect().Keys(`i.body`, f), scanKey)
}

// CountKeys implements store.Store.
func (s *Store) CountKeys(ctx context.Context, f store.KeyFilter) (int, error) {
	return s.queryCount(ctx, listDialect().CountKeys(f))
}

// CountClosed implements store.Store.
func (s *Store) CountClosed(ctx context.Context, of store.Selection) (int, error) {
	return s.queryCount(ctx, listDialect().CountClosed(of))
}

// HeldBySession implements store.Store.
func (s *Store) HeldBySession(ctx context.Context, of store.Selection) (map[string]int, error) {
	return sqlread.IndexCounts(newQueryRunner(ctx, s.read, sqlread.ScanHeldCount)(listDialect().HeldBySession(of)))
}

// Positions implements store.Store.
func (s *Store) Positions(ctx context.Context, requests []string) (map[store.InQueue]int, error) {
	return sqlread.IndexCounts(newQueryRunner(ctx, s.read, sqlread.ScanPosition)(listDialect().Positions(requests)))
}
