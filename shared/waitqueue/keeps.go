package waitqueue

import (
	"slices"

	"github.com/forgeyard/concurrency/shared/lease"
)

// IsParkedByKeep reports whether l parks w: w is a shared set, and l is the keep of another pipeline on one of
// its scopes. A keep can last for hours, and the set would hold up the deployments of all its other scopes.
func (w Waiter) IsParkedByKeep(l lease.Lease) bool {
	return w.IsSharedSet() && l.IsKeep() && !l.KeptFor(w.Lineage) && slices.Contains(w.Scopes(), l.Scope)
}

// IsSharedSet reports whether w asks for shared leases of several scopes.
func (w Waiter) IsSharedSet() bool { return w.Options.Shared && w.IsSet() }
