package access

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"strings"
)

// Directory is what the configuration says about users.
type Directory struct {
	Tokens []Token  `config:"tokens"`
	Users  []Member `config:"users"`  // by the name that the identity provider gives
	Groups []Member `config:"groups"` // of the identity provider
}

// Token gives rights to the caller that shows a bearer token. Roles and Tenants are one
// grant.
type Token struct {
	Name    string   `config:"name"`    // name of the user, as the audit log shows it; required
	SHA256  string   `config:"sha256"`  // SHA-256 of the token, in hexadecimal; required
	Roles   []Role   `config:"roles"`   // roles on the whole of `tenants`
	Tenants []string `config:"tenants"` // tenants that `roles` apply to, or `*` for all
	Grants  []Grant  `config:"grants"`  // more roles, on other tenants or scopes
}

// Member gives rights to a user or a group of an identity provider.
type Member struct {
	Name   string  `config:"name"`   // name at the identity provider; required
	Grants []Grant `config:"grants"` // roles of this user or group
}

// Problem is one thing that is wrong with a configuration.
type Problem struct{ Path, Text string }

// Error implements error.
func (p Problem) Error() string { return p.Path + ": " + p.Text }

// Hash returns the SHA-256 that the configuration has in place of a token.
func Hash(token string) [32]byte { return sha256.Sum256([]byte(token)) }

// Check reports the first thing wrong with t as (field, problem); both are
// empty when it is fine.
func (t Token) Check() (field, problem string) {
	if t.Name == "" {
		return "name", "must not be empty"
	}
	if _, ok := t.decodeHash(); !ok {
		return "sha256", "must be 64 hexadecimal digits: the SHA-256 of the token"
	}
	if len(t.Tenants) == 0 && (len(t.Roles) > 0 || len(t.Grants) == 0) {
		return "tenants", "must name at least one tenant, or \"*\""
	}
	if problem := checkRoles(t.Roles); problem != "" {
		return "roles", problem
	}
	return checkGrants(t.Grants)
}

func (t Token) decodeHash() (sum [32]byte, ok bool) {
	raw, err := hex.DecodeString(t.SHA256)
	if err != nil || len(raw) != sha256.Size {
		return sum, false
	}
	return [32]byte(raw), true
}

func (m Member) check() (field, problem string) {
	if m.Name == "" {
		return "name", "must not be empty"
	}
	if len(m.Grants) == 0 {
		return "grants", "must list at least one grant"
	}
	return checkGrants(m.Grants)
}

// Problems lists the first thing wrong with each entry, by paths such as tokens[0].name.
func (d Directory) Problems() []Problem {
	var out []Problem
	add := func(list string, i int, field, problem string) {
		if problem != "" {
			out = append(out, Problem{Path: fmt.Sprintf("%s[%d].%s", list, i, field), Text: problem})
		}
	}
	owners := map[[32]byte]string{}
	for i, t := range d.Tokens {
		field, problem := t.Check()
		sum, _ := t.decodeHash()
		if other, twice := owners[sum]; twice && problem == "" {
			field, problem = "sha256", fmt.Sprintf("users %q and %q have the same token; give each one their own", other, t.Name)
		}
		owners[sum] = t.Name
		add("tokens", i, field, problem)
	}
	for i, m := range d.Users {
		field, problem := m.check()
		add("users", i, field, problem)
	}
	for i, m := range d.Groups {
		field, problem := m.check()
		add("groups", i, field, problem)
	}
	return out
}

// canonicalUserName returns the one spelling of a user's name. In an e-mail address A to Z become
// lower case. Other letters stay, because Unicode folds some of them into ASCII.
func canonicalUserName(name string) string {
	if !strings.Contains(name, "@") {
		return name
	}
	return strings.Map(func(r rune) rune {
		if 'A' <= r && r <= 'Z' {
			return r + 'a' - 'A'
		}
		return r
	}, name)
}
