package jwtclaims

import (
	"bytes"
	"encoding/json"
	"strconv"
)

// Set is the claims of one token or response.
type Set map[string]any

// UnmarshalJSON keeps numbers as json.Number, because an id may not fit into a float64.
func (s *Set) UnmarshalJSON(text []byte) error {
	d := json.NewDecoder(bytes.NewReader(text))
	d.UseNumber()
	return d.Decode((*map[string]any)(s))
}

// Find returns the claim at a path such as realm_access.roles, or nil. The name of a claim may
// contain the separator too, and a claim whose name is the whole path comes first.
func (s Set) Find(path string, separator byte) any {
	if v, ok := s[path]; ok {
		return v
	}
	for i := range len(path) {
		if path[i] != separator {
			continue
		}
		if inner, ok := s[path[:i]].(map[string]any); ok {
			if v := Set(inner).Find(path[i+1:], separator); v != nil {
				return v
			}
		}
	}
	return nil
}

// Strings returns one string for a claim that is a string, a number or a boolean, and several for a list.
func Strings(claim any) (out []string) {
	list, ok := claim.([]any)
	if !ok {
		list = []any{claim}
	}
	for _, v := range list {
		switch v := v.(type) {
		case string:
			out = append(out, v)
		case json.Number:
			out = append(out, v.String())
		case bool:
			out = append(out, strconv.FormatBool(v))
		}
	}
	return out
}

// Email is the claim with the user's address. Some providers let users write any address into it.
const Email = "email"

// EmailStatus reports whether the issuer has verified the claim Email. deniedBy names a claim that
// says it has not. Both are zero if the issuer says nothing.
func (s Set) EmailStatus() (verified bool, deniedBy string) {
	for _, name := range []string{"email_verified", "xms_edov"} { // Entra ID sends only the second
		switch v, present := s[name]; {
		case v == true, v == "true", v == "1":
			verified = true
		case present:
			return false, name
		}
	}
	return verified, ""
}
