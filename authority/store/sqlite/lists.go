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

// dialect uses GLOB, because LIKE ignores case (https://www.sqlite.org/lang_expr.html#like). The
// built-in lower() folds ASCII only (https://www.sqlite.org/lang_corefunc.html#lower).
func dialect() listsql.Dialect {
	return listsql.Dialect{
		Mark: func(int) string { return "?" },
		Time: func(t time.Time) any { return micros(t) }, NoTime: `%s = 0`,
		Texts: func(texts []string) any { return toJSON(texts) }, In: `%s IN (SELECT value FROM json_each(?))`,
		Pattern: strings.NewReplacer("[", "[[]", "?", "[?]").Replace, Match: `%s GLOB ?`,
		Contains: `instr(lower(%s), ?) > 0`, Holder: `(w.body ->> '$.holder.%s')`, Unsorted: `+%s`,
	}
}

// runner returns a function that runs a query and scans its rows.
func runner[T any](ctx context.Context, db querier, scan sqlread.ScanFunc[T]) func(listsql.Query) ([]T, error) {
	return func(q listsql.Query) ([]T, error) {
		return queryRows(ctx, db, scan, q.Text, q.Args...)
	}
}

// list reads all parts of a list in one snapshot.
func list[T any](ctx context.Context, s *Store, l listsql.List, scan sqlread.ScanFunc[T]) (out []T, err error) {
	err = s.inRead(ctx, func(tx *sql.Tx) error {
		out, err = listsql.Read(l, runner(ctx, tx, scan))
		return err
	})
	return out, err
}

func (s *Store) count(ctx context.Context, q listsql.Query) (int, error) {
	n, err := sqlread.ScanValue[int](decoder{s.read.QueryRowContext(ctx, q.Text, q.Args...)})
	return n, translate(err)
}

// Leases implements store.Store.
func (s *Store) Leases(ctx context.Context, f store.LeaseFilter) ([]lease.Lease, error) {
	return list(ctx, s, dialect().Leases(sqlread.LeaseColumns, f), sqlread.ScanLease)
}

// CountLeases implements store.Store.
func (s *Store) CountLeases(ctx context.Context, f store.LeaseFilter) (int, error) {
	return s.count(ctx, dialect().CountLeases(f))
}

// Waiters implements store.Store.
func (s *Store) Waiters(ctx context.Context, f store.WaiterFilter) ([]waitqueue.Waiter, error) {
	return list(ctx, s, dialect().Waiters(f), sqlread.ScanWaiter)
}

// CountWaiters implements store.Store.
func (s *Store) CountWaiters(ctx context.Context, f store.WaiterFilter) (int, error) {
	return s.count(ctx, dialect().CountWaiters(f))
}

// Promises implements store.Store.
func (s *Store) Promises(ctx context.Context, f store.PromiseFilter) ([]reservation.Reservation, error) {
	queries, err := dialect().Promises(f, runner(ctx, s.read, sqlread.ScanValue[string]))
	if err != nil {
		return nil, err
	}
	return list(ctx, s, queries.List(sqlread.ReservationColumns), sqlread.ScanReservation)
}

// CountPromises implements store.Store.
func (s *Store) CountPromises(ctx context.Context, f store.PromiseFilter) (int, error) {
	queries, err := dialect().Promises(f, runner(ctx, s.read, sqlread.ScanValue[string]))
	if err != nil {
		return 0, err
	}
	return s.count(ctx, queries.Count())
}

// Keys implements store.Store.
func (s *Store) Keys(ctx context.Context, f store.KeyFilter) ([]idempotency.Record, error) {
	return list(ctx, s, dialect().Keys(`i.body`, f), scanKey)
}

// CountKeys implements store.Store.
func (s *Store) CountKeys(ctx context.Context, f store.KeyFilter) (int, error) {
	return s.count(ctx, dialect().CountKeys(f))
}

// CountClosed implements store.Store.
func (s *Store) CountClosed(ctx context.Context, of store.Selection) (int, error) {
	return s.count(ctx, dialect().CountClosed(of))
}

// HeldBySession implements store.Store.
func (s *Store) HeldBySession(ctx context.Context, of store.Selection) (map[string]int, error) {
	return sqlread.IndexCounts(runner(ctx, s.read, sqlread.ScanHeldCount)(dialect().HeldBySession(of)))
}

// Positions implements store.Store.
func (s *Store) Positions(ctx context.Context, requests []string) (map[store.InQueue]int, error) {
	return sqlread.IndexCounts(runner(ctx, s.read, sqlread.ScanPosition)(dialect().Positions(requests)))
}
