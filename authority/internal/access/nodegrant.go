package access

import (
	"fmt"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/forgeyard/concurrency/shared/identity"
	"github.com/forgeyard/concurrency/shared/scope"
)

// NodeGrant gives the role Acquire to the nodes whose name matches.
type NodeGrant struct {
	Match   string   `config:"match"`   // node name, with `*` for any characters; required
	Acquire []string `config:"acquire"` // scope patterns that these nodes may acquire, each within one tenant. An empty list allows none
}

// NodeProblems lists what is wrong with grants, by paths such as nodes[0].match.
func NodeProblems(grants []NodeGrant) []Problem {
	var out []Problem
	for i, g := range grants {
		if problem := CheckNodePattern(g.Match); problem != "" {
			out = append(out, Problem{Path: fmt.Sprintf("nodes[%d].match", i), Text: problem})
		}
		if problem := checkPatterns(g.Acquire); problem != "" {
			out = append(out, Problem{Path: fmt.Sprintf("nodes[%d].acquire", i), Text: problem})
		}
	}
	return out
}

// CheckNodePattern says why a pattern can match the name of no node, or returns "".
func CheckNodePattern(pattern string) (problem string) {
	if !identity.ValidName(strings.ReplaceAll(pattern, "*", "x")) {
		return fmt.Sprintf("%q: must be the name of a node, with * for any run of characters, for example runner-*", pattern)
	}
	return ""
}

// Nodes holds the grants of nodes. It is safe for concurrent use. A nil or zero Nodes has no
// grants.
type Nodes struct {
	current atomic.Pointer[[]NodeGrant]
}

// Replace puts grants in force. It does not check them: NodeProblems does.
func (n *Nodes) Replace(grants []NodeGrant) {
	next := slices.Clone(grants)
	for i, g := range next {
		next[i].Acquire = canonicalPatterns(g.Acquire)
	}
	n.current.Store(&next)
}

// MayAcquire fails if grants match the node and none of them covers s. The error lists what the
// node may acquire in the tenant of s. MayAcquire does not check the tenants of the node: NodeMay does.
func (n *Nodes) MayAcquire(node string, s scope.Scope) error {
	if n == nil || n.current.Load() == nil {
		return nil
	}
	matched := false
	var own []string
	for _, g := range *n.current.Load() {
		if !scope.Match(g.Match, node) {
			continue
		}
		matched = true
		for _, pattern := range g.Acquire {
			if scope.Match(pattern, s.String()) {
				return nil
			}
			if strings.HasPrefix(pattern, s.Tenant()+"/") {
				own = append(own, pattern)
			}
		}
	}
	switch {
	case !matched:
		return nil
	case len(own) == 0:
		return fmt.Errorf("node %s lacks the role %s on %s, and on every other scope of that tenant", node, Acquire, s)
	}
	return fmt.Errorf("node %s lacks the role %s on %s; it has the role on %s", node, Acquire, s, strings.Join(own, ", "))
}
