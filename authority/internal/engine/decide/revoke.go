package decide

import (
	"maps"
	"slices"

	"github.com/forgeyard/concurrency/shared/lease"
)

// VerbRevoke is an operator's revocation of a node.
const VerbRevoke Verb = "revoke"

// Revoke ends the session of a node that may not act any more. It is
// idempotent by its nature.
func Revoke(r lease.RevokeRequest) Action {
	return Action{Verb: VerbRevoke, Node: r.Node,
		rule: func(f lease.Facts, _ lease.Policy, c lease.Case) (lease.Change, lease.Answer) {
			return lease.Revoke(f, findOpenSession(c, r.Node, r.Tenants), r)
		}}
}

// findOpenSession returns the session of the node that has not ended, or nil.
func findOpenSession(c lease.Case, node string, tenants []string) *lease.Session {
	for _, id := range slices.Sorted(maps.Keys(c.Sessions)) {
		if s := c.Sessions[id]; s.Node == node && lease.SameNode(tenants, s.Tenants) && s.End == lease.SessionOpen {
			return &s
		}
	}
	return nil
}
