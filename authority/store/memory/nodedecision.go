package memory

import (
	"context"
	"fmt"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/lease"
)

// PutNodeDecision restores a decision after a data loss, with its original times and an audit line. It fails
// with store.ErrConflict if the row has changed since before was read. A before without a name means no row.
func (s *Store) PutNodeDecision(ctx context.Context, before, after store.Node, line lease.Audit) error {
	return s.runWrite(ctx, "PutNodeDecision", func(c *call) error {
		n, exists := c.findNode(after.Name, after.Tenants)
		needsTenantKey := !exists && c.nodes.rows[after.Name] != nil // another row has the name as its key
		hasChanged := n.State != before.State || !n.ChangedAt.Equal(before.ChangedAt)
		if hasChanged || needsTenantKey && len(after.Tenants) == 0 {
			return fmt.Errorf("%w: node %s has changed", store.ErrConflict, after.Name)
		}
		if !exists {
			n.key, n.Name, n.Tenants = after.Name, after.Name, store.Ordered(after.Tenants)
		}
		if needsTenantKey {
			n.key = store.NodeKey(after.Name, after.Tenants)
		}
		n.State, n.Reason, n.ChangedBy = after.State, after.Reason, after.ChangedBy
		n.ChangedAt, n.AdmitFrom = after.ChangedAt, after.AdmitFrom
		c.nodes.put(n)
		line.At = c.now()
		c.audit.add(line)
		return nil
	})
}
