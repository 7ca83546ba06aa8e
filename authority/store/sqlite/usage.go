package sqlite

import (
	"context"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/authority/store/internal/sqlread"
)

// usageQuery names its indexes, so that it never reads the ended leases and requests.
const usageQuery = `SELECT id, 0, session, substr(scope, 1, instr(scope, '/') - 1)
	FROM lease INDEXED BY lease_of_session WHERE state <> 'ended' AND session <> ''
	UNION ALL
	SELECT p.waiter, 1, p.session, (SELECT substr(name, 1, instr(name, '/') - 1) FROM scope WHERE id = p.scope_id)
	FROM place p INDEXED BY place_of_session WHERE p.standing <> 'past'`

// Usage implements store.Usages.
func (s *Store) Usage(ctx context.Context) ([]store.Use, error) {
	return queryRows(ctx, s.read, sqlread.ScanUse, usageQuery)
}
