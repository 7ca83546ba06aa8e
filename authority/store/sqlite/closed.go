package sqlite

import (
	"context"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/authority/store/internal/sqlread"
	"github.com/forgeyard/concurrency/authority/store/listsql"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
)

// Closed implements store.Store.
func (s *Store) Closed(ctx context.Context, limit int) ([]lease.Record, error) {
	return s.ClosedAfter(ctx, nil, scope.ID{}, limit)
}

// ClosedAfter implements store.Store.
func (s *Store) ClosedAfter(ctx context.Context, of store.Selection, after scope.ID, limit int) ([]lease.Record, error) {
	return listsql.Read(listDialect().ClosedAfter(sqlread.RecordColumns, of, after, limit), newQueryRunner(ctx, s.read, sqlread.ScanRecord))
}
