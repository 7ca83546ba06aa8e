package nodes

import "github.com/forgeyard/concurrency/shared/lease"

// skipsReset reports whether r is an unlisted device name for which no hook runs.
func (c *Coordinator) skipsReset(r lease.Record) bool {
	return c.core.Inventory().SkipsReset(r, c.cfg.Policies.Find(r.Scope).Policy)
}
