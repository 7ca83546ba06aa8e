package policy

import (
	"fmt"
	"slices"
	"strings"

	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/shared/text/usertext"
)

// maxScopesInHint is how many entries of the list a rejection names.
const maxScopesInHint = 5

// CheckListed fails with *InvalidError if Scopes has entries for the tenant of a scope or pattern, and
// none overlaps it. The error suggests only entries for which mayShow is true.
func (c Config) CheckListed(text string, mayShow func(entry string) bool) error {
	if len(c.Scopes) == 0 {
		return nil
	}
	tenant := text[:strings.Index(text, "/")+1]
	var own []string
	for _, entry := range c.Scopes {
		if !strings.HasPrefix(entry, tenant) {
			continue
		}
		if scope.Overlap(entry, text) {
			return nil
		}
		own = append(own, entry)
	}
	if len(own) == 0 {
		return nil
	}
	own = slices.DeleteFunc(own, func(entry string) bool { return !mayShow(entry) })
	return &InvalidError{Field: "scope", Value: text, Allowed: "is not listed in policy.scopes; " + formatScopeHint(text, own)}
}

// formatScopeHint names the entry that was probably meant, or else some valid ones.
func formatScopeHint(given string, entries []string) string {
	const add = "an operator can add it"
	if similar := FindSimilarEntry(given, entries); similar != "" {
		return "did you mean " + similar + "? If not, " + add
	}
	if len(entries) == 0 {
		return add
	}
	names := strings.Join(entries[:min(len(entries), maxScopesInHint)], ", ")
	if more := len(entries) - maxScopesInHint; more > 0 {
		names += fmt.Sprintf(" and %d more", more)
	}
	return "the list has " + names + ". If the name is right, " + add
}

// FindSimilarEntry returns the entry that differs least from given, if about a quarter of the name or less
// is wrong. A pattern is compared up to its first *.
func FindSimilarEntry(given string, entries []string) (best string) {
	_, name, _ := strings.Cut(given, ":")
	least := 2 + len(name)/4
	for _, entry := range entries {
		text := given
		prefix, _, isPattern := strings.Cut(entry, "*")
		if isPattern {
			text = text[:min(len(text), len(prefix))]
		}
		if d := usertext.EditDistance(text, prefix); 0 < d && d < least {
			best, least = entry, d
		}
	}
	return best
}

// findScopeListProblems rejects an entry that matches no scope, because it would reject the scopes that
// were meant.
func (c Config) findScopeListProblems() []Problem {
	var out []Problem
	for i, text := range c.Scopes {
		path := fmt.Sprintf("scopes[%d]", i)
		if p, err := scope.ParsePattern(text); err != nil {
			out = append(out, Problem{Path: path, Text: err.Error()})
		} else if p.String() != text {
			out = append(out, Problem{Path: path, Text: fmt.Sprintf("%q: must be written %q", text, p)})
		}
	}
	return out
}
