package postgres

import (
	"context"
	"strconv"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/authority/store/internal/sqlread"
	"github.com/forgeyard/concurrency/authority/store/listsql"
	"github.com/forgeyard/concurrency/shared/idempotency"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/reservation"
	"github.com/forgeyard/concurrency/shared/waitqueue"
)

// listDialect folds case in the collation "C", where only A to Z are letters (the manual, "Collation
// Support"). The backslash is the escape character of LIKE ("Pattern Matching").
func listDialect() listsql.Dialect {
	return listsql.Dialect{
		Mark: func(n int) string { return "$" + strconv.Itoa(n) },
		Time: func(t time.Time) any { return t }, NoTime: `%s IS NULL`,
		Texts: func(texts []string) any { return texts }, In: `%s = ANY(?::text[])`,
		Pattern: strings.NewReplacer(`\`, `\\`, "%", `\%`, "_", `\_`, "*", "%").Replace, Match: `%s LIKE ?`,
		Contains: `strpos(lower((%s) COLLATE "C"), ?) > 0`, Holder: `(w.body::json #>> '{holder,%s}')`, Unsorted: `(%s || '')`,
	}
}

// querier is the pool or a transaction.
type querier interface {
	Query(ctx context.Context, query string, args ...any) (pgx.Rows, error)
}

// newQueryRunner returns a function that runs a query and scans its rows.
func newQueryRunner[T any](ctx context.Context, db querier, scan sqlread.ScanFunc[T]) func(listsql.Query) ([]T, error) {
	return func(q listsql.Query) ([]T, error) {
		return queryRows(ctx, db, scan, q.Text, q.Args...)
	}
}

// readList reads all parts of a list in one snapshot.
func readList[T any](ctx context.Context, s *Store, l listsql.List, scan sqlread.ScanFunc[T]) (out []T, err error) {
	if len(l.Parts()) < 2 {
		return listsql.Read(l, newQueryRunner(ctx, s.pool, scan))
	}
	err = s.inSnapshot(ctx, func(tx pgx.Tx) error {
		out, err = listsql.Read(l, newQueryRunner(ctx, tx, scan))
		return err
	})
	return out, err
}

func (s *Store) queryCount(ctx context.Context, q listsql.Query) (n int, err error) {
	err = s.pool.QueryRow(ctx, q.Text, q.Args...).Scan(&n)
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
	queries, err := listDialect().Promises(f, newQueryRunner(ctx, s.pool, sqlread.ScanValue[string]))
	if err != nil {
		return nil, err
	}
	return readList(ctx, s, queries.List(sqlread.ReservationColumns), sqlread.ScanReservation)
}

// CountPromises implements store.Store.
func (s *Store) CountPromises(ctx context.Context, f store.PromiseFilter) (int, error) {
	queries, err := listDialect().Promises(f, newQueryRunner(ctx, s.pool, sqlread.ScanValue[string]))
	if err != nil {
		return 0, err
	}
	return s.queryCount(ctx, queries.Count())
}

// Keys implements store.Store.
func (s *Store) Keys(ctx context.Context, f store.KeyFilter) ([]idempotency.Record, error) {
	return readList(ctx, s, listDialect().Keys(`i.state, i.body`, f), scanKey)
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
	return sqlread.IndexCounts(newQueryRunner(ctx, s.pool, sqlread.ScanHeldCount)(listDialect().HeldBySession(of)))
}

// Positions implements store.Store.
func (s *Store) Positions(ctx context.Context, requests []string) (map[store.InQueue]int, error) {
	return sqlread.IndexCounts(newQueryRunner(ctx, s.pool, sqlread.ScanPosition)(listDialect().Positions(requests)))
}
