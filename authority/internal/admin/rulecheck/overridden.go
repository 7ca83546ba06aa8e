package rulecheck

import (
	"strings"

	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/shared/text/conffile"
)

// rule is an entry of a list in which the last match wins.
type rule struct {
	path, pattern string
	keys          []string
}

// lastSetters holds, for one pattern, the index of the last rule that sets each key.
type lastSetters map[string]int

// maxComparisons bounds the patterns that one rule is compared with.
const maxComparisons = 1000

// findOverridden reports each key of a rule that a later rule sets for everything that the first matches.
func findOverridden(p *conffile.Problems, rules []rule) {
	setters := map[string]lastSetters{}
	byPrefix := map[string][]string{} // the patterns, by their text before the first *
	for i, r := range rules {
		if setters[r.pattern] == nil {
			setters[r.pattern] = lastSetters{}
			prefix, _, _ := strings.Cut(r.pattern, "*")
			byPrefix[prefix] = append(byPrefix[prefix], r.pattern)
		}
		for _, key := range r.keys {
			setters[r.pattern][key] = i
		}
	}
	for i, r := range rules {
		covering := listCoveringPatterns(r.pattern, byPrefix)
		for _, key := range r.keys {
			last := i
			for _, pattern := range covering {
				last = max(last, setters[pattern][key])
			}
			if last > i {
				p.Addf(r.path+"."+key, "has no effect, because %s comes later, and its %q matches all that %q does; put the general rule first",
					rules[last].path, rules[last].pattern, r.pattern)
			}
		}
	}
}

// listCoveringPatterns returns the patterns that match all that pattern does. Match reads a * of its
// text as a character, which only a * can match.
func listCoveringPatterns(pattern string, byPrefix map[string][]string) (covering []string) {
	left := maxComparisons
	for end := range min(len(pattern), scope.MaxTenant+scope.MaxName) + 1 {
		others := byPrefix[pattern[:end]]
		others = others[:min(len(others), left)]
		left -= len(others)
		for _, other := range others {
			if scope.Match(other, pattern) {
				covering = append(covering, other)
			}
		}
	}
	return covering
}
