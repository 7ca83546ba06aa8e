package memory

import (
	"context"

	"github.com/forgeyard/concurrency/authority/store"
)

// ReportHealth implements store.Fleet.
func (s *Store) ReportHealth(ctx context.Context, reports []store.HealthReport) error {
	return s.runWrite(ctx, "ReportHealth", func(c *call) error {
		for _, r := range reports {
			if n, ok := c.findNode(r.Node, r.Tenants); ok {
				n.Health = n.Health.Merge(r.Report, r.At)
				c.nodes.put(n)
			}
		}
		return nil
	})
}
