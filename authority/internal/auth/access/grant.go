package access

import (
	"fmt"
	"slices"
	"strings"

	"github.com/forgeyard/concurrency/shared/scope"
)

// AllTenants in a list of tenants opens every tenant. As a pattern it matches every scope.
const AllTenants = "*"

// Grant gives roles on whole tenants, and on the scopes that match patterns.
type Grant struct {
	Roles   []Role   `config:"roles"`   // roles to grant; required
	Tenants []string `config:"tenants"` // tenants that the roles apply to, or `*` for all
	Scopes  []string `config:"scopes"`  // scope patterns that the roles apply to, each within one tenant
}

// WholeTenant returns the pattern that matches every scope of a tenant, or of AllTenants.
func WholeTenant(tenant string) string {
	if tenant == AllTenants {
		return AllTenants
	}
	return tenant + "/*"
}

func (g Grant) givesRole(r Role) bool {
	return slices.Contains(g.Roles, r) || slices.Contains(g.Roles, Admin)
}

// coversPattern reports whether g is on every scope that a canonical scope or pattern matches.
// Match reads a * of the text as a character, which only a * of the grant can match.
func (g Grant) coversPattern(text string) bool {
	tenant, _, _ := strings.Cut(text, "/")
	return g.coversTenant(tenant) || slices.ContainsFunc(g.Scopes, func(pattern string) bool { return scope.Match(pattern, text) })
}

func (g Grant) coversTenant(tenant string) bool {
	return slices.Contains(g.Tenants, tenant) || slices.Contains(g.Tenants, AllTenants)
}

// hasScopeInTenant reports whether g is on any scope of a tenant.
func (g Grant) hasScopeInTenant(tenant string) bool {
	return g.coversTenant(tenant) || slices.ContainsFunc(g.Scopes, func(pattern string) bool { return strings.HasPrefix(pattern, tenant+"/") })
}

// scopePatterns lists what g is on. The tenants of a token are not checked, so an entry such
// as "team-*" can occur. It names no tenant, and must not become a pattern.
func (g Grant) scopePatterns() []string {
	out := slices.Clone(g.Scopes)
	for _, t := range g.Tenants {
		if t == AllTenants || scope.CheckTenant(t) == nil {
			out = append(out, WholeTenant(t))
		}
	}
	return out
}

// check reports the first thing wrong with g as (field, problem).
func (g Grant) check() (field, problem string) {
	if len(g.Roles) == 0 {
		return "roles", fmt.Sprintf("must name at least one of %v", Roles())
	}
	if problem := checkRoles(g.Roles); problem != "" {
		return "roles", problem
	}
	if len(g.Tenants)+len(g.Scopes) == 0 {
		return "scopes", "must name at least one pattern, unless tenants names a tenant or \"*\""
	}
	for _, t := range g.Tenants {
		if err := scope.CheckTenant(t); err != nil && t != AllTenants {
			return "tenants", err.Error()
		}
	}
	return "scopes", checkPatterns(g.Scopes)
}

func checkRoles(roles []Role) (problem string) {
	for _, r := range roles {
		if !slices.Contains(Roles(), r) {
			return fmt.Sprintf("%q: must be one of %v", r, Roles())
		}
	}
	return ""
}

func checkPatterns(patterns []string) (problem string) {
	for _, text := range patterns {
		if _, err := scope.ParsePattern(text); err != nil {
			return fmt.Sprintf("%q: %v", text, err)
		}
	}
	return ""
}

// checkGrants reports the first thing wrong with a list of grants as (field, problem).
func checkGrants(grants []Grant) (field, problem string) {
	for i, g := range grants {
		if field, problem := g.check(); problem != "" {
			return fmt.Sprintf("grants[%d].%s", i, field), problem
		}
	}
	return "", ""
}

// canonicalPattern returns the one spelling of a scope or pattern, and whether it is one.
func canonicalPattern(text string) (string, bool) {
	if text == AllTenants {
		return text, true
	}
	pattern, err := scope.ParsePattern(text)
	return pattern.String(), err == nil
}

// canonicalGrants copies checked grants, with each pattern in its one spelling.
func canonicalGrants(grants []Grant) []Grant {
	out := slices.Clone(grants)
	for i, g := range out {
		out[i].Scopes = canonicalPatterns(g.Scopes)
	}
	return out
}

func canonicalPatterns(patterns []string) []string {
	out := make([]string, len(patterns))
	for i, text := range patterns {
		out[i], _ = canonicalPattern(text)
	}
	return out
}
