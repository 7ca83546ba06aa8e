package access

import (
	"context"
	"slices"
	"strings"

	"github.com/forgeyard/concurrency/shared/scope"
)

// Operator is an authenticated user. Roles and Tenants are one grant, and Grants are further ones.
// Use the methods to check what a user may do.
type Operator struct {
	Name    string
	Roles   []Role
	Tenants []string
	Grants  []Grant // with canonical patterns
}

// OperatorPrefix begins the principal of every user.
const OperatorPrefix = "person:"

// Principal is the user's name in command ids and the audit log.
func (p Operator) Principal() string { return OperatorPrefix + p.Name }

func (p Operator) topLevelGrant() Grant { return Grant{Roles: p.Roles, Tenants: p.Tenants} }

func (p Operator) hasGrantMatching(f func(Grant) bool) bool {
	return f(p.topLevelGrant()) || slices.ContainsFunc(p.Grants, f)
}

// hasRoleOn reports whether one grant gives r on all of a canonical scope or pattern.
func (p Operator) hasRoleOn(r Role, text string) bool {
	return p.hasGrantMatching(func(g Grant) bool { return g.givesRole(r) && g.coversPattern(text) })
}

// May fails with *DeniedError unless the user has r somewhere. It allows nothing on a
// particular scope: that takes MayOn.
func (p Operator) May(r Role) error {
	if p.hasGrantMatching(func(g Grant) bool { return g.givesRole(r) }) {
		return nil
	}
	return &DeniedError{Operator: p.Name, Role: r}
}

// MayOn fails with *DeniedError unless the user has r on a scope, or on every scope that
// a pattern can match. One pattern of one grant must cover the whole pattern. WholeTenant
// gives the pattern of a tenant, and "*" asks for all tenants.
func (p Operator) MayOn(r Role, scopeOrPattern string) error {
	if text, ok := canonicalPattern(scopeOrPattern); ok && p.hasRoleOn(r, text) {
		return nil
	}
	return &DeniedError{Operator: p.Name, Role: r, On: scopeOrPattern}
}

// MayOnPart reports whether the user has r on at least one scope that a pattern can match.
func (p Operator) MayOnPart(r Role, scopeOrPattern string) bool {
	asked, err := scope.ParsePattern(scopeOrPattern)
	return err == nil && slices.ContainsFunc(p.Patterns(r), func(text string) bool {
		own, _ := scope.ParsePattern(text)
		return text == AllTenants || scope.Patterns{own}.Overlap(scope.Patterns{asked})
	})
}

// Reads reports whether the user has the role Read on s.
func (p Operator) Reads(s scope.Scope) bool { return p.hasRoleOn(Read, s.String()) }

// Sees reports whether the user has any grant in the tenant, of whatever role and on
// however few scopes.
func (p Operator) Sees(tenant string) bool {
	return p.hasGrantMatching(func(g Grant) bool { return g.hasScopeInTenant(tenant) })
}

// Patterns lists where the user has r, as sorted canonical patterns for scope.Match: "*"
// for every scope, "acme/*" for a tenant. No pattern covers another, but two can overlap.
// An empty list means nowhere.
func (p Operator) Patterns(r Role) []string {
	var all []string
	for _, g := range append([]Grant{p.topLevelGrant()}, p.Grants...) {
		if g.givesRole(r) {
			all = append(all, g.scopePatterns()...)
		}
	}
	slices.Sort(all)
	var out []string
	for _, text := range all {
		if !slices.ContainsFunc(out, func(kept string) bool { return scope.Match(kept, text) }) {
			out = append(slices.DeleteFunc(out, func(kept string) bool { return scope.Match(text, kept) }), text)
		}
	}
	return out
}

// TenantsWith lists the tenants in which the user has r on at least one scope, sorted.
// The list is AllTenants alone if the user has r everywhere.
func (p Operator) TenantsWith(r Role) []string {
	tenants := p.Patterns(r)
	for i, pattern := range tenants {
		tenants[i], _, _ = strings.Cut(pattern, "/")
	}
	slices.Sort(tenants)
	return slices.Compact(tenants)
}

type operatorKey struct{}

// WithOperator returns a context that carries the caller.
func WithOperator(ctx context.Context, p Operator) context.Context {
	return context.WithValue(ctx, operatorKey{}, p)
}

// OperatorOf returns the caller, or ErrUnauthenticated.
func OperatorOf(ctx context.Context) (Operator, error) {
	p, ok := ctx.Value(operatorKey{}).(Operator)
	if !ok {
		return Operator{}, ErrUnauthenticated
	}
	return p, nil
}
