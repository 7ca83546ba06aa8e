package rights_test

import "slices"

// The roles, without their common prefix.
const (
	read    = "read"
	acquire = "acquire"
	manage  = "reservation.manage"
	force   = "force_release"
	admin   = "admin"
)

// reach is what a grant is on.
type reach string

const (
	staging    reach = "acme/environment:staging-*"
	acme       reach = "acme"
	everywhere reach = "*"
)

type grant struct {
	role string
	on   reach
}

func (g grant) config() map[string]any {
	key := "tenants"
	if g.on == staging {
		key = "scopes"
	}
	return map[string]any{"roles": []string{"concurrency." + g.role}, key: []reach{g.on}}
}

// caller is a column of the table. One without grants has no entry in the configuration.
type caller struct {
	name   string
	grants []grant
}

func allCallers() []caller {
	out := []caller{
		{name: "stranger"},
		{"oncall-staging", []grant{{read, everywhere}, {force, staging}, {manage, staging}}},
		{"admin-of-acme-who-reads-all", []grant{{read, everywhere}, {admin, acme}}},
	}
	for _, role := range []string{acquire, manage, force} {
		out = append(out, caller{role + "-on-staging-who-reads-acme", []grant{{read, acme}, {role, staging}}})
	}
	for _, role := range []string{read, acquire, manage, force, admin} {
		out = append(out,
			caller{role + "-on-staging", []grant{{role, staging}}},
			caller{role + "-on-acme", []grant{{role, acme}}},
			caller{role + "-everywhere", []grant{{role, everywhere}}})
	}
	return out
}

// level is on what an action needs its role.
type level int

const (
	onScope  level = iota
	inTenant       // on any of its scopes
	onTenant
	onAllTenants
	anywhere
)

// target is a scope with the grants that cover it at each level.
type target struct {
	scope, tenant string
	covered       map[level][]reach
}

func allTargets() []target {
	of := func(scope, tenant string, itself, some, whole []reach) target {
		return target{scope, tenant, map[level][]reach{
			onScope: itself, inTenant: some, onTenant: whole, onAllTenants: {everywhere}, anywhere: {staging, acme, everywhere},
		}}
	}
	return []target{
		of("acme/environment:staging-1", "acme", []reach{staging, acme, everywhere}, []reach{staging, acme, everywhere}, []reach{acme, everywhere}),
		of("acme/environment:prod", "acme", []reach{acme, everywhere}, []reach{staging, acme, everywhere}, []reach{acme, everywhere}),
		of("umbrella/environment:staging-1", "umbrella", []reach{everywhere}, []reach{everywhere}, []reach{everywhere}),
	}
}

// hasRole reports whether the caller has one of the roles on the target at a level.
func (c caller) hasRole(t target, at level, roles ...string) bool {
	return slices.ContainsFunc(c.grants, func(g grant) bool {
		return (g.role == admin || slices.Contains(roles, g.role)) && slices.Contains(t.covered[at], g.on)
	})
}

// verdict is what becomes of a call.
type verdict string

const (
	allowed   verdict = "allowed"   // it ran, or a rule about leases refused it
	denied    verdict = "denied"    // the answer names the missing role
	hidden    verdict = "hidden"    // as if the target did not exist
	anonymous verdict = "anonymous" // the token is unknown
)

// expectedVerdict is the rule of docs/operate/roles.md.
func (c caller) expectedVerdict(a action, t target) verdict {
	admitted := slices.Concat(a.roles, a.admits)
	switch {
	case len(c.grants) == 0:
		return anonymous
	case c.hasRole(t, a.level, a.roles...):
		return allowed
	case !c.hasRole(t, anywhere, admitted...), a.level == onAllTenants, a.neverHides:
		return denied
	case slices.Equal(a.roles, []string{admin}) && !c.hasRole(allTargets()[0], onTenant, admin): // of no whole tenant
		return denied
	case a.lists == "" && !a.neverDenies && c.hasRole(t, a.level, append(admitted, read)...):
		return denied
	}
	return hidden
}
