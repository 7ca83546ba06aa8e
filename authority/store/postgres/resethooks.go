package postgres

import (
	"context"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/authority/store/internal/sqlread"
)

var _ store.ResetHooks = (*Store)(nil)

const declaredHooksQuery = `SELECT ` + sqlread.DeclaredHooksColumns + ` FROM node n WHERE n.reset_hooks <> '' AND n.state <> 'removed'
	AND (NOT n.one_job OR EXISTS (SELECT 1 FROM session s WHERE s.node = split_part(n.name, '@', 1) AND s.ended = ''
	AND s.tenants @> n.tenants AND s.tenants <@ n.tenants))`

// SaveResetHooks implements store.ResetHooks.
func (s *Store) SaveResetHooks(ctx context.Context, d store.DeclaredHooks) error {
	_, err := s.pool.Exec(ctx, `UPDATE node SET reset_hooks = $4 WHERE name IN ($1, $2) AND tenants @> $3 AND tenants <@ $3`,
		d.Node, store.NodeKey(d.Node, d.Tenants), emptyIfNil(d.Tenants), sqlread.EncodeResetHooks(d.Hooks))
	return translateError(err)
}

// ListResetHooks implements store.ResetHooks.
func (s *Store) ListResetHooks(ctx context.Context) ([]store.DeclaredHooks, error) {
	return queryRows(ctx, s.pool, sqlread.ScanDeclaredHooks, declaredHooksQuery)
}
