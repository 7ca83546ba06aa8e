package githook

import (
	"fmt"
	"strings"

	"github.com/forgeyard/concurrency/shared/scope"
)

// Rule says which scope stands for a ref: "refs/heads/main=acme/merge-target:main",
// or for many refs, each with a scope of its own:
// "refs/heads/*=acme/merge-target:shop/*". The name of the scope is escaped as by scope.Escape.
type Rule struct {
	text       string
	ref, scope [2]string // before and after the *
	wildcard   bool      // it has a *
	tenant     string
	kind       scope.Kind
}

// RuleError says what is wrong with a rule.
type RuleError struct{ Rule, Must string }

func (e *RuleError) Error() string { return fmt.Sprintf("rule %q: %s", e.Rule, e.Must) }

// ParseRules reads rules. The first that names a ref counts. It fails with
// *RuleError.
func ParseRules(texts []string) ([]Rule, error) {
	var rules []Rule
	for _, text := range texts {
		r, err := parseRule(text)
		if err != nil {
			return nil, err
		}
		for _, other := range rules {
			if r.sharesScope(other) {
				return nil, &RuleError{text, "one of its scopes belongs to another ref already, by the rule " + other.text}
			}
		}
		rules = append(rules, r)
	}
	if len(rules) == 0 {
		return nil, &RuleError{"", "must name at least one rule, for example refs/heads/main=acme/merge-target:main"}
	}
	return rules, nil
}

func parseRule(text string) (Rule, error) {
	beforeName, _, _ := strings.Cut(text, ":") // a ref may have a =, but no colon
	at := strings.LastIndexByte(beforeName, '=')
	if at < 0 || !strings.HasPrefix(text, "refs/") {
		return Rule{}, &RuleError{text, "must read refs/...=tenant/kind:name, for example refs/heads/main=acme/merge-target:main"}
	}
	ref, name := text[:at], text[at+1:]
	stars := [2]int{strings.Count(ref, "*"), strings.Count(name, "*")}
	if stars != [2]int{0, 0} && stars != [2]int{1, 1} {
		return Rule{}, &RuleError{text, "must have one * on each side or none: a scope belongs to one ref, because git keeps the order of pushes only within a ref"}
	}
	r := Rule{text: text, wildcard: stars[0] == 1}
	r.ref[0], r.ref[1], _ = strings.Cut(ref, "*")
	s, err := scope.Parse(strings.Replace(name, "*", "x", 1))
	if err != nil {
		return Rule{}, &RuleError{text, err.Error()}
	}
	if r.wildcard && !s.Kind().CaseSensitive() {
		return Rule{}, &RuleError{text, fmt.Sprintf("names of kind %s ignore case, and refs do not; use the kind merge-target or custom", s.Kind())}
	}
	pattern, err := scope.ParsePattern(name)
	if err != nil {
		return Rule{}, &RuleError{text, err.Error()}
	}
	r.tenant, r.kind = s.Tenant(), s.Kind()
	r.scope[0], r.scope[1], _ = strings.Cut(pattern.String(), "*")
	return r, nil
}

// sharesScope reports whether some scope could come from both rules.
func (r Rule) sharesScope(o Rule) bool {
	switch {
	case !r.wildcard && !o.wildcard:
		return r.scope == o.scope
	case !r.wildcard:
		return scope.Match(o.scope[0]+"*"+o.scope[1], r.scope[0])
	case !o.wildcard:
		return o.sharesScope(r)
	}
	begins := strings.HasPrefix(r.scope[0], o.scope[0]) || strings.HasPrefix(o.scope[0], r.scope[0])
	ends := strings.HasSuffix(r.scope[1], o.scope[1]) || strings.HasSuffix(o.scope[1], r.scope[1])
	return begins && ends
}

// scopeForRef returns the scope of a ref, and whether the rule names it at all.
func (r Rule) scopeForRef(ref string) (s scope.Scope, named bool, err error) {
	rest, ok := strings.CutPrefix(ref, r.ref[0])
	if !ok {
		return scope.Scope{}, false, nil
	}
	star, ok := strings.CutSuffix(rest, r.ref[1])
	if !ok || (star != "") != r.wildcard {
		return scope.Scope{}, false, nil
	}
	_, name, _ := strings.Cut(r.scope[0]+star+r.scope[1], ":")
	s, err = scope.New(r.tenant, r.kind, scope.Escape(name))
	if err != nil {
		return scope.Scope{}, true, fmt.Errorf("%s has no scope by the rule %s: %w", ref, r.text, err)
	}
	return s, true, nil
}
