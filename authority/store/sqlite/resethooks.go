package sqlite

import (
	"context"
	"database/sql"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/authority/store/internal/sqlread"
)

var _ store.ResetHooks = (*Store)(nil)

// declaredHooksQuery sorts the tenants of a session, because only those of a node are stored in order.
const declaredHooksQuery = `SELECT ` + sqlread.DeclaredHooksColumns + ` FROM node n INDEXED BY node_with_hooks
	WHERE n.reset_hooks <> '' AND n.state <> 'removed' AND (NOT n.one_job OR EXISTS
	(SELECT 1 FROM session s WHERE s.node = substr(n.name, 1, instr(n.name || '@', '@') - 1) AND s.ended = ''
	AND n.tenants = (SELECT json_group_array(DISTINCT value ORDER BY value) FROM json_each(s.tenants))))`

// SaveResetHooks implements store.ResetHooks.
func (s *Store) SaveResetHooks(ctx context.Context, d store.DeclaredHooks) error {
	return s.inWriteTx(ctx, func(ctx context.Context, tx writeTx) error {
		_, err := tx.ExecContext(ctx, `UPDATE node SET reset_hooks = :hooks WHERE name IN (:name, :key) AND tenants = :tenants`,
			append(nodeKeyArgs(d.Node, d.Tenants), sql.Named("hooks", sqlread.EncodeResetHooks(d.Hooks)))...)
		return translateError(err)
	})
}

// ListResetHooks implements store.ResetHooks.
func (s *Store) ListResetHooks(ctx context.Context) ([]store.DeclaredHooks, error) {
	return queryRows(ctx, s.read, sqlread.ScanDeclaredHooks, declaredHooksQuery)
}
