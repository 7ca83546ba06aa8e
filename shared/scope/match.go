package scope

import (
	"slices"
	"strings"
)

// Match reports whether text matches the pattern, in which * stands for any
// run of characters, / and : too.
func Match(pattern, text string) bool {
	part, pattern, hasStar := strings.Cut(pattern, "*")
	if !hasStar {
		return part == text
	}
	rest, found := strings.CutPrefix(text, part)
	for found {
		part, pattern, hasStar = strings.Cut(pattern, "*")
		if !hasStar {
			return strings.HasSuffix(rest, part)
		}
		_, rest, found = strings.Cut(rest, part)
	}
	return false
}

// Pattern is a validated, canonical pattern of scopes of one tenant. The zero
// Pattern matches nothing.
type Pattern struct{ tenant, text string }

// ParsePattern reads a pattern for Match that names one tenant literally and
// can match at least one scope: a freeze with a misspelled kind would freeze
// nothing. It fails with *InvalidError.
func ParsePattern(text string) (Pattern, error) {
	tenant, rest, ok := strings.Cut(text, "/")
	if !ok {
		return Pattern{}, &InvalidError{Field: "pattern", Value: text, Allowed: "must read tenant/kind:name with * for any run of characters, for example acme/environment:prod-*"}
	}
	if err := CheckTenant(tenant); err != nil {
		return Pattern{}, err
	}
	literal, _, open := strings.Cut(rest, "*")
	if open && !strings.Contains(literal, ":") {
		return parseWildcardKindPattern(tenant, literal, rest)
	}
	kind, name, _ := strings.Cut(rest, ":")
	s, err := New(tenant, Kind(kind), strings.ReplaceAll(name, "*", "x"))
	if err != nil || !open {
		return Pattern{tenant: s.tenant, text: s.String()}, err
	}
	name = escapePattern(s.kind.foldCase(name))
	if len(name) > MaxName {
		return Pattern{}, &InvalidError{Field: "name", Value: name, Allowed: "must have at most 200 bytes in a pattern"}
	}
	return Pattern{tenant: tenant, text: tenant + "/" + kind + ":" + name}, nil
}

// parseWildcardKindPattern accepts a pattern whose first * is in the kind.
func parseWildcardKindPattern(tenant, literal, rest string) (Pattern, error) {
	for _, k := range Kinds() {
		if strings.HasPrefix(string(k), literal) {
			return Pattern{tenant: tenant, text: tenant + "/" + rest}, nil
		}
	}
	return Pattern{}, &InvalidError{Field: "kind", Value: literal + "*", Allowed: "must begin like one of " + formatKinds()}
}

// Tenant returns the tenant whose scopes p can match.
func (p Pattern) Tenant() string { return p.tenant }

// String returns the canonical text.
func (p Pattern) String() string { return p.text }

func (p Pattern) Matches(s Scope) bool { return !s.IsZero() && Match(p.text, s.String()) }

// Patterns limit something to some scopes. An empty list means all scopes.
type Patterns []Pattern

// Admit reports whether ps includes s.
func (ps Patterns) Admit(s Scope) bool {
	return len(ps) == 0 || slices.ContainsFunc(ps, func(p Pattern) bool { return p.Matches(s) })
}

// Overlap reports whether ps and others can include the same scope.
func (ps Patterns) Overlap(others Patterns) bool {
	return len(ps) == 0 || len(others) == 0 || slices.ContainsFunc(ps, func(p Pattern) bool {
		return slices.ContainsFunc(others, func(o Pattern) bool { return Overlap(p.text, o.text) })
	})
}

// Overlap reports whether one text can match both patterns. Two patterns with a * match a common
// text unless their beginnings or their ends differ.
func Overlap(a, b string) bool {
	if !strings.Contains(a, "*") {
		return Match(b, a)
	}
	if !strings.Contains(b, "*") {
		return Match(a, b)
	}
	headA, headB := a[:strings.Index(a, "*")], b[:strings.Index(b, "*")]
	tailA, tailB := a[strings.LastIndex(a, "*")+1:], b[strings.LastIndex(b, "*")+1:]
	return (strings.HasPrefix(headA, headB) || strings.HasPrefix(headB, headA)) &&
		(strings.HasSuffix(tailA, tailB) || strings.HasSuffix(tailB, tailA))
}
