package memory

import (
	"context"
	"slices"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/lease"
)

var _ store.ResetHooks = (*Store)(nil)

// SaveResetHooks implements store.ResetHooks.
func (s *Store) SaveResetHooks(ctx context.Context, d store.DeclaredHooks) error {
	return s.runWrite(ctx, "SaveResetHooks", func(c *call) error {
		if n, ok := c.findNode(d.Node, d.Tenants); ok {
			n.ResetHooks = append([]store.ResetHook(nil), d.Hooks...)
			c.nodes.put(n)
		}
		return nil
	})
}

// ListResetHooks implements store.ResetHooks.
func (s *Store) ListResetHooks(ctx context.Context) ([]store.DeclaredHooks, error) {
	return runRead(ctx, s, "ListResetHooks", func(db *Database) (out []store.DeclaredHooks) {
		for _, n := range db.nodes.cloneRows(db.nodesWithHooks.rows) {
			isOwn := func(s *lease.Session) bool { return n.Of(s.Tenants) }
			if !n.OneJob || slices.ContainsFunc(db.openSessions.of[n.Name], isOwn) {
				out = append(out, store.DeclaredHooks{Node: n.Name, Tenants: n.Tenants, Hooks: n.ResetHooks})
			}
		}
		return out
	})
}

func hasHooksThatCount(n *nodeRow) bool {
	return n.State != store.NodeRemoved && len(n.ResetHooks) > 0
}
