package postgres

import (
	"context"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/authority/store/internal/sqlread"
)

const usageQuery = `SELECT id, false, session, split_part(scope, '/', 1) FROM lease WHERE state <> 'ended' AND session <> ''
	UNION ALL
	SELECT p.waiter, true, p.session, (SELECT split_part(name, '/', 1) FROM scope WHERE id = p.scope_id) FROM place p WHERE p.standing <> 'past'`

// Usage implements store.Usages.
func (s *Store) Usage(ctx context.Context) ([]store.Use, error) {
	return queryRows(ctx, s.pool, sqlread.ScanUse, usageQuery)
}
