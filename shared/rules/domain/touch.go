package domain

import (
	"slices"

	"github.com/forgeyard/concurrency/shared/scope"
)

// Touched lists the domains that can have a scope which matches a pattern of one tenant. The pattern
// may have a * anywhere, as that of a freeze.
func (m *Map) Touched(pattern string) []Row {
	if m == nil {
		return nil
	}
	var rows []Row
	for _, r := range m.Rows {
		if slices.ContainsFunc(scope.Narrow(pattern, string(r.Pattern)), func(part string) bool { return m.Of(part).Pattern == r.Pattern }) {
			rows = append(rows, r)
		}
	}
	return rows
}

// Inside lists the patterns of the domains that lie inside p, without p itself.
func (s State) Inside(p Pattern) []string {
	var patterns []string
	for _, r := range s.Rows {
		if r.Pattern != p && p.Contains(r.Pattern) {
			patterns = append(patterns, string(r.Pattern))
		}
	}
	return patterns
}
