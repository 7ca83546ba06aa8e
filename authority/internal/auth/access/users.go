package access

import (
	"errors"
	"maps"
	"slices"
	"strings"
	"sync/atomic"
)

// GroupPrefix begins the name of a group in the result of WhoMay.
const GroupPrefix = "group:"

// Users has the tokens, users and groups that may call. It is safe for concurrent use, and a reload
// replaces its content in place. Keep the pointer and look the user up for each request: an Operator
// keeps the rights that it had when it was looked up.
type Users struct {
	current atomic.Pointer[userIndex]
}

// userIndex is a Directory, ready for lookups. It never changes.
type userIndex struct {
	tokens        map[[32]byte]Operator
	users, groups map[string][]Grant
}

// NewUsers returns Users with these tokens. It fails as Replace does.
func NewUsers(tokens []Token) (*Users, error) {
	p := &Users{}
	if err := p.Replace(Directory{Tokens: tokens}); err != nil {
		return nil, err
	}
	return p, nil
}

// Replace puts d in force for every later lookup. If d has problems, it returns them and
// changes nothing.
func (p *Users) Replace(d Directory) error {
	var errs []error
	for _, problem := range d.Problems() {
		errs = append(errs, problem)
	}
	if len(errs) > 0 {
		return errors.Join(errs...)
	}
	next := &userIndex{tokens: map[[32]byte]Operator{}, users: map[string][]Grant{}, groups: map[string][]Grant{}}
	for _, t := range d.Tokens {
		sum, _ := t.decodeHash()
		next.tokens[sum] = Operator{Name: t.Name, Roles: t.Roles, Tenants: t.Tenants, Grants: canonicalGrants(t.Grants)}
	}
	for _, m := range d.Users {
		name := canonicalUserName(m.Name)
		next.users[name] = append(next.users[name], canonicalGrants(m.Grants)...)
	}
	for _, m := range d.Groups {
		next.groups[m.Name] = append(next.groups[m.Name], canonicalGrants(m.Grants)...)
	}
	p.current.Store(next)
	return nil
}

// Authenticate finds the user behind the value of an Authorization header.
// The lookup is by hash, so its duration tells nothing about other tokens.
func (p *Users) Authenticate(header string) (Operator, error) {
	scheme, token, ok := strings.Cut(header, " ")
	if !ok || !strings.EqualFold(scheme, "bearer") {
		return Operator{}, ErrUnauthenticated
	}
	user, ok := p.ByHash(Hash(strings.TrimSpace(token)))
	if !ok {
		return Operator{}, ErrUnauthenticated
	}
	return user, nil
}

// ByHash finds the user whose token has this Hash.
func (p *Users) ByHash(sum [32]byte) (Operator, bool) {
	user, ok := p.current.Load().tokens[sum]
	return user, ok
}

// ByIdentity returns the user whom an identity provider has authenticated, with the grants of the
// user and of each group. It returns false if there are none. A token of the same name gives no
// rights here.
func (p *Users) ByIdentity(name string, groups []string) (Operator, bool) {
	known, name := p.current.Load(), canonicalUserName(name)
	grants := slices.Clone(known.users[name])
	for _, group := range groups {
		grants = append(grants, known.groups[group]...)
	}
	if name == "" || len(grants) == 0 {
		return Operator{}, false
	}
	return Operator{Name: name, Grants: grants}, true
}

// GroupNames returns the groups that have a role, sorted, in a slice that the caller may change.
func (p *Users) GroupNames() []string { return slices.Sorted(maps.Keys(p.current.Load().groups)) }

// WhoMay lists the tokens, users and groups that have r on a scope or a whole pattern, by
// name and sorted. The name of a group begins with GroupPrefix.
func (p *Users) WhoMay(r Role, scopeOrPattern string) []string {
	text, ok := canonicalPattern(scopeOrPattern)
	if !ok {
		return nil
	}
	var names []string
	add := func(user Operator) {
		if user.hasRoleOn(r, text) {
			names = append(names, user.Name)
		}
	}
	known := p.current.Load()
	for _, user := range known.tokens {
		add(user)
	}
	for name, grants := range known.users {
		add(Operator{Name: name, Grants: grants})
	}
	for name, grants := range known.groups {
		add(Operator{Name: GroupPrefix + name, Grants: grants})
	}
	slices.Sort(names)
	return slices.Compact(names)
}
