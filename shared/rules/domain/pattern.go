package domain

import (
	"strings"

	"github.com/forgeyard/concurrency/shared/scope"
)

// Pattern names the scopes of a domain: one scope, or all that begin with the text before a final *.
type Pattern string

// Rest is the domain of every scope that no other domain covers.
const Rest Pattern = "*"

// ParsePattern returns the canonical form of a pattern. It fails with *scope.InvalidError.
func ParsePattern(text string) (Pattern, error) {
	if text == string(Rest) {
		return Rest, nil
	}
	prefix, open := strings.CutSuffix(text, "*")
	if _, kind, _ := strings.Cut(prefix, "/"); strings.Contains(prefix, "*") || (open && kind != "" && !strings.Contains(kind, ":")) {
		return "", &scope.InvalidError{Field: "domain", Value: text, Allowed: "must be one scope or end with its only *, as acme/*, acme/environment:* and acme/environment:eu-* do"}
	}
	p, err := scope.ParsePattern(text)
	return Pattern(p.String()), err
}

// OfTenant returns the pattern of all scopes of a tenant.
func OfTenant(tenant string) Pattern { return Pattern(tenant + "/*") }

// Contains reports whether p covers every scope that q covers.
func (p Pattern) Contains(q Pattern) bool {
	prefix, open := strings.CutSuffix(string(p), "*")
	return p == q || (open && strings.HasPrefix(string(q), prefix))
}

// coversWholeTenants reports whether p covers all scopes of a tenant, and so its idempotency keys.
func (p Pattern) coversWholeTenants() bool {
	_, rest, _ := strings.Cut(string(p), "/")
	return p == Rest || rest == "*"
}
