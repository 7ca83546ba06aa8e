package dashboard

import (
	"cmp"
	"slices"
	"strings"

	"github.com/forgeyard/concurrency/authority/internal/access"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/operator"
)

// missingRole is a role that the user does not have, with those who have it.
type missingRole struct {
	Role access.Role
	Who  []string
}

// Lacks returns nil if the user has a role on a scope or pattern.
func (r *request) Lacks(role access.Role, on any) *missingRole {
	if r.Person.MayOn(role, string(toVerbatim(on))) == nil {
		return nil
	}
	return &missingRole{Role: role, Who: r.WhoMay(role, on)}
}

// WhoMay names the users and groups that have a role on a scope or pattern. It names nobody where
// the user reads nothing.
func (r *request) WhoMay(role access.Role, on any) []string {
	if text := string(toVerbatim(on)); r.Person.MayOnPart(access.Read, text) {
		return r.d.Users.WhoMay(role, text)
	}
	return nil
}

// LacksEverywhere returns nil if the user has a role anywhere.
func (r *request) LacksEverywhere(role access.Role) *missingRole {
	if r.Person.May(role) == nil {
		return nil
	}
	return r.Lacks(role, access.WholeTenant(r.SomeTenant()))
}

// Hide replaces the names of scopes that the user may not read.
func (r *request) Hide(text string) string { return operator.ViewOf(r.Person).Text(text) }

// ReadsAll reports whether the user reads every scope of every tenant.
func (r *request) ReadsAll() bool { return slices.Contains(r.Person.Patterns(access.Read), "*") }

// SomeTenant returns a tenant of the user, for examples.
func (r *request) SomeTenant() string {
	var own, ofNode string
	if !r.ReadsAll() {
		own, _, _ = strings.Cut(strings.Join(firstN(r.Person.Patterns(access.Read), 1), ""), "/")
	}
	if r.Board != nil && len(r.Board.Nodes) > 0 {
		ofNode = r.Board.Nodes[0].Tenant()
	}
	return cmp.Or(own, ofNode, "acme")
}

// grant is a role with the patterns on which the user has it.
type grant struct {
	Role access.Role
	On   []string
}

// Roles returns the roles of the user.
func (r *request) Roles() (out []grant) {
	for _, role := range access.Roles() {
		if on := r.Person.Patterns(role); len(on) > 0 {
			out = append(out, grant{role, on})
		}
	}
	return out
}
