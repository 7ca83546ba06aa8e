package sqlite

import (
	"context"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/authority/store/internal/sqlread"
	"github.com/forgeyard/concurrency/shared/lease"
)

var _ store.ScopePages = (*Store)(nil)

// ScopesAfter implements store.ScopePages.
func (s *Store) ScopesAfter(ctx context.Context, of store.Selection, after string, limit int) ([]lease.Record, int, error) {
	rows, all := listDialect().ScopesAfter(sqlread.RecordColumns, of, after, limit)
	found, err := readList(ctx, s, rows, sqlread.ScanRecord)
	if err != nil {
		return nil, 0, err
	}
	total, err := s.queryCount(ctx, all)
	return found, total, err
}
