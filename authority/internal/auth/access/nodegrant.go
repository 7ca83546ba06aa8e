package access

import (
	"fmt"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/forgeyard/concurrency/authority/internal/patternindex"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/shared/transport/identity"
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
	current atomic.Pointer[grantIndex]
}

// grantIndex finds the grants of a node, and their patterns for a scope. It never changes.
type grantIndex struct {
	grants []NodeGrant
	byNode *patternindex.Index
	scopes []*patternindex.Index // of each grant
}

func newGrantIndex(grants []NodeGrant) *grantIndex {
	x := &grantIndex{grants: grants, byNode: patternindex.NewFunc(grants, func(g NodeGrant) string { return g.Match })}
	for _, g := range grants {
		x.scopes = append(x.scopes, patternindex.New(g.Acquire))
	}
	return x
}

// Replace puts grants in force. It does not check them: NodeProblems does.
func (n *Nodes) Replace(grants []NodeGrant) {
	next := slices.Clone(grants)
	for i, g := range next {
		next[i].Acquire = canonicalPatterns(g.Acquire)
	}
	n.current.Store(newGrantIndex(next))
}

// MayAcquire fails if grants match the node and none of them covers s. The error lists what the
// node may acquire in the tenant of s. MayAcquire does not check the tenants of the node: NodeMay does.
func (n *Nodes) MayAcquire(node string, s scope.Scope) error {
	if n == nil || n.current.Load() == nil {
		return nil
	}
	x := n.current.Load()
	matching := x.byNode.Find(node)
	text := s.String()
	coversScope := func(i int) bool { return x.scopes[i].Matches(text) }
	if len(matching) == 0 || slices.ContainsFunc(matching, coversScope) {
		return nil
	}
	return &notGrantedError{node: node, scope: s, grants: x.grants, matching: matching}
}

// notGrantedError builds its text only when it is read, because the search for a device discards most of them.
type notGrantedError struct {
	node     string
	scope    scope.Scope
	grants   []NodeGrant
	matching []int // the positions of the node's grants
}

// Error implements error.
func (e *notGrantedError) Error() string {
	var own []string
	for _, i := range e.matching {
		for _, pattern := range e.grants[i].Acquire {
			if strings.HasPrefix(pattern, e.scope.Tenant()+"/") {
				own = append(own, pattern)
			}
		}
	}
	if len(own) == 0 {
		return fmt.Sprintf("node %s lacks the role %s on %s, and on every other scope of that tenant", e.node, Acquire, e.scope)
	}
	return fmt.Sprintf("node %s lacks the role %s on %s; it has the role on %s", e.node, Acquire, e.scope, strings.Join(own, ", "))
}
