package decide

import (
	"slices"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/waitqueue"
)

// operation is what a request belongs to.
type operation struct {
	lineage, node string
	tenants       []string // the tenants that the request names
}

func operationOf(w waitqueue.Waiter) operation {
	return operation{lineage: w.Lineage, node: w.Node, tenants: store.TenantsOf(w.Scopes())}
}

// holds reports whether l is a lease or a keep of the operation, or of one that it is a part of. Another
// tenant may use the same name for its own operation (I10).
func (o operation) holds(l lease.Lease) bool {
	return lease.PartOf(o.lineage, l.Lineage) && (l.Node == o.node || slices.Contains(o.tenants, l.Scope.Tenant()))
}

// nestingDepth counts the lineages that hold or keep something, of the operation and those that it is a part of.
func (s *txState) nestingDepth(o operation) int {
	levels := map[string]bool{}
	for _, l := range s.lineageLeases() {
		if o.holds(l) {
			levels[l.Lineage] = true
		}
	}
	return len(levels)
}
