package access_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/internal/auth/access"
	"github.com/forgeyard/concurrency/shared/scope"
)

func grantOn(role access.Role, patterns ...string) access.Grant {
	return access.Grant{Roles: []access.Role{role}, Scopes: patterns}
}

func tokenWithGrants(name string, grants ...access.Grant) access.Token {
	t := token(name, name)
	t.Tenants, t.Grants = nil, grants
	return t
}

func operatorOf(t *testing.T, tok access.Token) access.Operator {
	t.Helper()
	users, err := access.NewUsers([]access.Token{tok})
	require.NoError(t, err)
	p, ok := users.ByHash(access.Hash(tok.Name))
	require.True(t, ok)
	return p
}

func parseScope(t *testing.T, text string) scope.Scope {
	t.Helper()
	s, err := scope.Parse(text)
	require.NoError(t, err)
	return s
}

func TestAGrantMustCoverTheWholePattern(t *testing.T) {
	t.Parallel()
	p := operatorOf(t, tokenWithGrants("p", grantOn(access.ForceRelease, "acme/environment:Staging-*", "beta/*", "acme/device:a*z")))
	for text, may := range map[string]bool{
		"acme/environment:staging-1":    true,
		"acme/environment:STAGING-1":    true,
		"acme/environment:staging-*":    true,
		"acme/environment:staging-eu-*": true,
		"acme/device:a*b*z":             true,
		"beta/*":                        true,
		"beta/custom:x":                 true,
		"acme/environment:staging*":     false,
		"acme/environment:*staging-1":   false,
		"acme/environment:prod":         false,
		"acme/device:a*":                false,
		"acme/device:Az":                false,
		"acme/*":                        false,
		"beta-2/custom:x":               false,
		"*":                             false,
		"beta/no-kind:x":                false,
		"":                              false,
	} {
		require.Equal(t, may, p.MayOn(access.ForceRelease, text) == nil, text)
		require.ErrorIs(t, p.MayOn(access.Read, text), access.ErrDenied, text)
	}
	require.EqualError(t, p.MayOn(access.ForceRelease, "acme/environment:prod"),
		"access: denied: p lacks the role concurrency.force_release on acme/environment:prod")
}

func TestRolesOfOneGrantDoNotReachTheScopesOfAnother(t *testing.T) {
	t.Parallel()
	tok := token("p", "p", access.Read)
	tok.Grants = []access.Grant{grantOn(access.ForceRelease, "beta/device:*"), grantOn(access.Admin, "acme/custom:*", "gamma/custom:a*", "gamma/custom:ab*")}
	p := operatorOf(t, tok)
	require.True(t, p.Reads(parseScope(t, "acme/device:1")))
	require.False(t, p.Reads(parseScope(t, "beta/device:1")))
	require.Error(t, p.MayOn(access.ForceRelease, "acme/device:1"))
	require.True(t, p.Sees("beta"))
	require.False(t, p.Sees("bet"))
	require.False(t, p.Sees(access.AllTenants))
	require.Equal(t, []string{"acme/*", "gamma/custom:a*"}, p.Patterns(access.Read))
	require.Equal(t, []string{"acme/custom:*", "beta/device:*", "gamma/custom:a*"}, p.Patterns(access.ForceRelease))
	require.Equal(t, []string{"acme", "gamma"}, p.TenantsWith(access.Read))

	tok.Tenants = []string{"acme", access.AllTenants}
	require.Equal(t, []string{"*"}, operatorOf(t, tok).Patterns(access.Read))
	require.Equal(t, []string{"*"}, operatorOf(t, tok).TenantsWith(access.Read))
	require.Empty(t, operatorOf(t, token("p", "p", access.Read)).Patterns(access.Admin))
}

func TestATenantOfATokenIsNoPattern(t *testing.T) {
	t.Parallel()
	tok := token("p", "p", access.Admin)
	tok.Tenants = []string{"ac*"}
	p := operatorOf(t, tok)
	require.Empty(t, p.Patterns(access.Read))
	require.False(t, p.Reads(parseScope(t, "acme/custom:x")))
}

func TestMalformedGrantsAreRefusedByTheirPath(t *testing.T) {
	t.Parallel()
	read := []access.Role{access.Read}
	for want, g := range map[string]access.Grant{
		"roles: must name":                   {Tenants: []string{"acme"}},
		`roles: "root"`:                      grantOn("root", "acme/*"),
		"scopes: must name":                  {Roles: read},
		`tenants: scope: tenant "ac*"`:       {Roles: read, Tenants: []string{"ac*"}},
		`scopes: "*/environment:prod"`:       grantOn(access.Read, "*/environment:prod"),
		`scopes: "acme/enviroment:*": scope`: grantOn(access.Read, "acme/enviroment:*"),
	} {
		_, err := access.NewUsers([]access.Token{tokenWithGrants("p", g)})
		require.ErrorContains(t, err, "tokens[0].grants[0]."+want)
	}
}

func TestUsersAndGroupsAddUpAndAreListedAsThoseWhoMay(t *testing.T) {
	t.Parallel()
	users, err := access.NewUsers(nil)
	require.NoError(t, err)
	require.NoError(t, users.Replace(access.Directory{
		Tokens: []access.Token{token("root", "root", access.Admin), token("reader", "reader", access.Read)},
		Users:  []access.Member{{Name: "Oncall-k@example.com", Grants: []access.Grant{grantOn(access.ForceRelease, "acme/device:*")}}},
		Groups: []access.Member{{Name: "sre", Grants: []access.Grant{grantOn(access.ForceRelease, "acme/*")}}},
	}))
	p, ok := users.ByIdentity("oncall-K@EXAMPLE.com", []string{"other"})
	require.True(t, ok)
	require.Equal(t, "person:oncall-k@example.com", p.Principal())
	require.Equal(t, []string{"acme/device:*"}, p.Patterns(access.ForceRelease))
	p, _ = users.ByIdentity("oncall-k@example.com", []string{"sre"})
	require.Equal(t, []string{"acme/*"}, p.Patterns(access.ForceRelease))
	for _, name := range []string{"root", "sre", "oncall-\u212a@example.com"} {
		_, ok = users.ByIdentity(name, []string{"other"})
		require.False(t, ok, name)
	}
	require.Equal(t, []string{"group:sre", "oncall-k@example.com", "root"}, users.WhoMay(access.ForceRelease, "acme/device:1"))
	require.Equal(t, []string{"group:sre", "root"}, users.WhoMay(access.ForceRelease, "acme/*"))
	require.Empty(t, users.WhoMay(access.ForceRelease, "beta/device:1"))
}

func TestReplaceRemovesATokenUnlessTheDirectoryIsInvalid(t *testing.T) {
	t.Parallel()
	users, err := access.NewUsers([]access.Token{token("old", "old", access.Read)})
	require.NoError(t, err)
	require.Error(t, users.Replace(access.Directory{Users: []access.Member{{Name: "u"}}}))
	_, err = users.Authenticate("Bearer old")
	require.NoError(t, err)
	require.NoError(t, users.Replace(access.Directory{}))
	_, err = users.Authenticate("Bearer old")
	require.ErrorIs(t, err, access.ErrUnauthenticated)
}
