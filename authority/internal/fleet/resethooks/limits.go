package resethooks

import (
	"iter"
	"maps"
	"slices"
	"strings"

	"github.com/forgeyard/concurrency/authority/internal/auth/access"
	"github.com/forgeyard/concurrency/authority/internal/fleet/inventory"
	"github.com/forgeyard/concurrency/shared/scope"
)

// limits are the parts of the configuration that say which nodes may reset a scope.
type limits struct {
	devices *inventory.Inventory
	grants  *access.Nodes
}

// filterNodes yields those of the nodes that may reset s, in any order.
func (l limits) filterNodes(nodes map[string]int, s scope.Scope) iter.Seq[string] {
	d, candidates := l.devices.Find(s), maps.Keys(nodes)
	if d != nil && len(d.Nodes) > 0 && !slices.ContainsFunc(d.Nodes, hasWildcard) {
		candidates = slices.Values(d.Nodes)
	}
	return func(yield func(string) bool) {
		for name := range candidates {
			isAttached := d == nil || d.CheckReachable(name) == nil
			mayReset := nodes[name] > 0 && isAttached && l.grants.MayAcquire(name, s) == nil
			if mayReset && !yield(name) {
				return
			}
		}
	}
}

func (l limits) allowsAnyNode(nodes map[string]int, s scope.Scope) bool {
	for range l.filterNodes(nodes, s) {
		return true
	}
	return false
}

func hasWildcard(pattern string) bool { return strings.Contains(pattern, "*") }
