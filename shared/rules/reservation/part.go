package reservation

import (
	"slices"
	"strings"

	"github.com/forgeyard/concurrency/shared/scope"
)

// Exceptions lists the patterns in which a freeze does not apply.
func (r Reservation) Exceptions() []string { return strings.Fields(r.Except) }

// Matches reports whether r applies to a scope, given as text.
func (r Reservation) Matches(text string) bool { return scope.Match(r.On, text) && !r.isExempt(text) }

// isExempt reports whether an exception covers everything that a scope or pattern matches.
func (r Reservation) isExempt(text string) bool {
	return r.Except != "" && slices.ContainsFunc(r.Exceptions(), func(e string) bool { return scope.Match(e, text) })
}

// Without returns r with more exceptions, and false if they leave nothing of it. Each of them is one
// scope, or has its only * at the end.
func (r Reservation) Without(patterns ...string) (Reservation, bool) {
	all := slices.DeleteFunc(append(r.Exceptions(), patterns...), func(e string) bool { return len(scope.Narrow(r.On, e)) == 0 })
	slices.Sort(all)
	r.Except = strings.Join(slices.Compact(all), " ")
	return r, !r.isExempt(r.On)
}

// Within restricts r to the scopes that match pattern and none of the others. It returns
// reservations that apply to no other scope. The patterns are as for Without.
func (r Reservation) Within(pattern string, others ...string) []Reservation {
	var parts []Reservation
	for _, on := range scope.Narrow(r.On, pattern) {
		part := r
		part.On = on
		if part, left := part.Without(others...); left {
			parts = append(parts, part)
		}
	}
	return parts
}
