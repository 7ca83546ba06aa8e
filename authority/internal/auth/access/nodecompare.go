package access

import (
	"slices"
	"strings"

	"github.com/forgeyard/concurrency/shared/scope"
)

// NodeDifference is an example of a scope that some nodes may acquire under only one of two lists of grants.
type NodeDifference struct {
	Nodes string // the match of a grant
	Scope scope.Scope
	Ours  bool // the grants in force allow it
}

// List returns the grants in force. It is never nil.
func (n *Nodes) List() []NodeGrant {
	if n == nil || n.current.Load() == nil {
		return []NodeGrant{}
	}
	return append([]NodeGrant{}, n.current.Load().grants...)
}

// Compare lists how other grants differ for the scopes of a pattern that counts admits. The pattern
// is one scope, or has its only * at the end. Compare tries one node for each grant, and one scope for
// each pattern. It skips the nodes of grants that name only other tenants.
func (n *Nodes) Compare(theirs []NodeGrant, pattern string, counts func(scope.Scope) bool) (out []NodeDifference) {
	var other Nodes
	other.current.Store(newGrantIndex(theirs))
	all := slices.Concat(n.List(), theirs)
	examples := slices.DeleteFunc(exampleScopes(all, pattern), func(s scope.Scope) bool { return !counts(s) })
	for _, match := range matchesForTenant(all, pattern) {
		node := strings.ReplaceAll(match, "*", "x")
		for _, s := range examples {
			if ours := n.MayAcquire(node, s) == nil; ours != (other.MayAcquire(node, s) == nil) {
				out = append(out, NodeDifference{Nodes: match, Scope: s, Ours: ours})
				break
			}
		}
	}
	return out
}

// matchesForTenant returns the patterns of nodes that may belong to the tenant of a pattern of scopes.
func matchesForTenant(grants []NodeGrant, pattern string) (matches []string) {
	tenant, _, _ := strings.Cut(pattern, "/")
	for _, g := range grants {
		names := slices.ContainsFunc(g.Acquire, func(p string) bool { return strings.HasPrefix(p, tenant+"/") })
		if names || pattern == "*" || g.Match == "*" || len(g.Acquire) == 0 {
			matches = append(matches, g.Match)
		}
	}
	slices.Sort(matches)
	return slices.Compact(matches)
}

// exampleScopes returns scopes inside pattern: some for each pattern of the grants, and some that none of them names.
func exampleScopes(grants []NodeGrant, pattern string) (out []scope.Scope) {
	patterns := []string{pattern}
	if pattern == "*" {
		patterns[0] = "x/*"
	}
	for _, g := range grants {
		patterns = append(patterns, g.Acquire...)
	}
	for _, p := range patterns {
		tenant, _, _ := strings.Cut(p, "/")
		for _, kind := range scope.Kinds() {
			for _, within := range scope.Narrow(tenant+"/"+string(kind)+":*", pattern) {
				for _, text := range append(scope.Narrow(p, within), within) {
					if s, err := scope.Parse(strings.ReplaceAll(text, "*", "x")); err == nil && !slices.Contains(out, s) {
						out = append(out, s)
					}
				}
			}
		}
	}
	return out
}
