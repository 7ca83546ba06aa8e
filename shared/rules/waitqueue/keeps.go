package waitqueue

import (
	"slices"

	"github.com/forgeyard/concurrency/shared/lease"
)

// IsParkedByKeep reports whether l parks w: w yields to keeps, and l is the keep of another pipeline on one of its scopes.
func (w Waiter) IsParkedByKeep(l lease.Lease) bool {
	return w.YieldsToKeeps() && l.IsKeep() && !l.KeptFor(w.Lineage) && slices.Contains(w.Scopes(), l.Scope)
}

// YieldsToKeeps reports whether w lets others pass while it waits for a keep, which can last for hours. A shared set
// would hold up the deployments of all its other scopes. A set that continues a keep of its own is first in each
// queue, so it would hold up the very jobs for which the scope is kept.
func (w Waiter) YieldsToKeeps() bool { return w.IsSet() && (w.Options.Shared || w.Continues) }
