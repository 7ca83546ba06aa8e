package policy

import (
	"maps"
	"slices"
	"strings"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
)

// Difference is one key of the policy of a scope on which two lists of rules disagree.
type Difference struct {
	Scope        scope.Scope // an example; it need not be in use
	Key          string
	Ours, Theirs string
}

// RulesFor returns the rules that can match a scope of one of the patterns, without their comments.
func RulesFor(rules []Rule, patterns ...string) []Rule {
	var out []Rule
	for _, r := range rules {
		if slices.ContainsFunc(patterns, func(p string) bool { return scope.Overlap(r.Match, p) }) {
			r.Why = ""
			out = append(out, r)
		}
	}
	return out
}

// Compare lists how two lists of rules differ for the scopes of a pattern that counts admits. The
// pattern is one scope, or has its only * at the end. Rules that are written differently and say the
// same do not differ. It tries an example for each rule and for each pair of rules, so it can miss a
// difference that shows only where three rules meet.
func Compare(ours, theirs []Rule, pattern string, counts func(scope.Scope) bool) []Difference {
	a, b := Config{Rules: RulesFor(ours, pattern)}, Config{Rules: RulesFor(theirs, pattern)}
	if slices.EqualFunc(a.Rules, b.Rules, areRulesEquivalent) {
		return nil
	}
	var out []Difference
	reported := map[Difference]bool{}
	for _, s := range exampleScopes(slices.Concat(a.Rules, b.Rules), pattern) {
		if !counts(s) {
			continue
		}
		for _, d := range diffPolicies(a.Find(s).Policy, b.Find(s).Policy) {
			if !reported[d] {
				reported[d], d.Scope = true, s
				out = append(out, d)
			}
		}
	}
	return out
}

// areRulesEquivalent reports whether two rules say the same about the same scopes.
func areRulesEquivalent(a, b Rule) bool {
	x, y := Found{From: map[string]string{}}, Found{From: map[string]string{}}
	a.applyTo(&x)
	b.applyTo(&y)
	return a.Match == b.Match && x.Policy == y.Policy && maps.Equal(x.From, y.From)
}

// diffPolicies returns the differences in the alphabetical order of their keys.
func diffPolicies(ours, theirs lease.Policy) (out []Difference) {
	theirValues := listKeyValues(theirs)
	for i, our := range listKeyValues(ours) {
		if their := theirValues[i]; our.text != their.text {
			out = append(out, Difference{Key: our.key, Ours: our.text, Theirs: their.text})
		}
	}
	slices.SortFunc(out, func(a, b Difference) int { return strings.Compare(a.Key, b.Key) })
	return out
}

// maxPairs bounds the examples for pairs of rules.
const maxPairs = 2000

func exampleScopes(rules []Rule, pattern string) []scope.Scope {
	var texts []string
	pairs := 0
	for _, kind := range splitByTenantAndKind(rules, pattern) {
		parts := rulePatternsWithinKind(rules, kind)
		texts = append(texts, parts...)
		for i, a := range parts {
			for _, b := range parts[:i] {
				areBothPatterns := strings.Contains(a, "*") && strings.Contains(b, "*")
				if pairs < maxPairs && areBothPatterns && scope.Overlap(a, b) {
					texts = append(texts, patternMatchingBoth(a, b))
					pairs++
				}
			}
		}
	}
	var out []scope.Scope
	for _, text := range texts {
		if s, err := scope.Parse(strings.ReplaceAll(text, "*", "x")); err == nil {
			out = append(out, s)
		}
	}
	return out
}

// splitByTenantAndKind splits a pattern into those of one tenant and one kind. Of all tenants it
// takes those that the rules name, and one more.
func splitByTenantAndKind(rules []Rule, pattern string) []string {
	tenants := []string{pattern}
	if pattern == "*" {
		for _, r := range rules {
			tenants = append(tenants, r.Match)
		}
	}
	for i, text := range tenants {
		name, _, _ := strings.Cut(text, "/")
		tenants[i] = strings.ReplaceAll(name, "*", "x")
	}
	slices.Sort(tenants)
	var out []string
	for _, tenant := range slices.Compact(tenants) {
		for _, k := range scope.Kinds() {
			out = append(out, scope.Narrow(tenant+"/"+string(k)+":*", pattern)...)
		}
	}
	return out
}

// rulePatternsWithinKind returns what each rule matches of one kind. A name with a kind in it is no example.
func rulePatternsWithinKind(rules []Rule, kind string) []string {
	var parts []string
	for _, r := range rules {
		parts = append(parts, scope.Narrow(r.Match, kind)...)
	}
	slices.Sort(parts)
	return slices.DeleteFunc(slices.Compact(parts), func(part string) bool {
		_, name, _ := strings.Cut(part, ":")
		return strings.Contains(name, "*") && slices.ContainsFunc(scope.Kinds(), func(k scope.Kind) bool { return strings.Contains(name, string(k)+":") })
	})
}

// patternMatchingBoth returns a pattern inside two that overlap and have a *.
func patternMatchingBoth(a, b string) string {
	split := func(p string) (head, middle, tail string) {
		first, last := strings.Index(p, "*"), strings.LastIndex(p, "*")
		return p[:first], p[first : last+1], p[last+1:]
	}
	headA, middleA, tailA := split(a)
	headB, middleB, tailB := split(b)
	if len(tailB) > len(tailA) {
		tailA = tailB
	}
	return max(headA, headB) + middleA + middleB[1:] + tailA
}
