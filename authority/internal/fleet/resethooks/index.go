package resethooks

import (
	"fmt"
	"iter"
	"slices"
	"strings"

	"github.com/forgeyard/concurrency/authority/internal/auth/access"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
)

// group is the nodes that have the same hooks.
type group struct {
	key   string
	hooks []store.ResetHook
	nodes map[string]int // counted by name, because nodes of different tenants can share one
}

// index finds the groups that have a hook for a scope, without a look at the hooks for other scopes.
type index struct {
	groups   map[string]*group
	byPrefix map[string]map[*group]bool // by the text of a pattern before its first *
}

func newIndex() index {
	return index{groups: map[string]*group{}, byPrefix: map[string]map[*group]bool{}}
}

// addNode leaves out the hooks for tenants that the node does not have.
func (ix index) addNode(d store.DeclaredHooks) *group {
	hooks := slices.DeleteFunc(slices.Clone(d.Hooks), func(h store.ResetHook) bool {
		tenant, _, _ := strings.Cut(h.Match, "/")
		return !access.NodeOf(d.Tenants, tenant)
	})
	key := fmt.Sprintf("%#v", hooks)
	g := ix.groups[key]
	if g == nil {
		g = &group{key: key, hooks: hooks, nodes: map[string]int{}}
		ix.addGroup(g)
	}
	g.nodes[d.Node]++
	return g
}

func (ix index) addGroup(g *group) {
	ix.groups[g.key] = g
	for _, h := range g.hooks {
		prefix := literalPrefix(h.Match)
		if ix.byPrefix[prefix] == nil {
			ix.byPrefix[prefix] = map[*group]bool{}
		}
		ix.byPrefix[prefix][g] = true
	}
}

func (ix index) removeNode(g *group, name string) {
	g.nodes[name]--
	if g.nodes[name] == 0 {
		delete(g.nodes, name)
	}
	if len(g.nodes) == 0 {
		ix.removeGroup(g)
	}
}

func (ix index) removeGroup(g *group) {
	delete(ix.groups, g.key)
	for _, h := range g.hooks {
		prefix := literalPrefix(h.Match)
		delete(ix.byPrefix[prefix], g)
		if len(ix.byPrefix[prefix]) == 0 {
			delete(ix.byPrefix, prefix)
		}
	}
}

// findGroups yields each group that has a hook for s, with the first such hook. The order is arbitrary, and a
// group can repeat.
func (ix index) findGroups(s scope.Scope) iter.Seq2[*group, store.ResetHook] {
	text := s.String()
	matches := func(h store.ResetHook) bool { return scope.Match(h.Match, text) }
	return func(yield func(*group, store.ResetHook) bool) {
		for end := range len(text) + 1 {
			for g := range ix.byPrefix[text[:end]] {
				first := slices.IndexFunc(g.hooks, matches)
				if first >= 0 && !yield(g, g.hooks[first]) {
					return
				}
			}
		}
	}
}

func (ix index) findKind(s scope.Scope, l limits) lease.ResetHook {
	kind := lease.NoResetHook
	for g, hook := range ix.findGroups(s) {
		if !l.allowsAnyNode(g.nodes, s) {
			continue
		}
		if hook.Heals {
			return lease.HealingHook
		}
		kind = lease.PlainHook
	}
	return kind
}

func literalPrefix(pattern string) string {
	prefix, _, _ := strings.Cut(pattern, "*")
	return prefix
}
