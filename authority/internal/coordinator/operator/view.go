package operator

import (
	"regexp"
	"slices"
	"strings"

	"github.com/forgeyard/concurrency/authority/internal/access"
	"github.com/forgeyard/concurrency/authority/internal/coordinator"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/reservation"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/shared/waitqueue"
)

// HiddenScope stands for the name of a scope that the caller does not read.
const HiddenScope = "a scope that you cannot see"

// scopeInText finds what has the form of a scope or of a pattern. Punctuation at its end belongs
// to the sentence.
var scopeInText = regexp.MustCompile(`[a-z][a-z0-9-]*/([a-z-]+):[\w.@+:/*-]*[\w@+*-]`)

// View removes from a row what a user may not see: the names of other scopes, and what the row
// says about them. Which rows the user sees is a matter of Readable.
type View struct{ reads store.Selection }

// ViewOf returns the view of a user.
func ViewOf(p access.Person) View { return View{Readable(p)} }

func (v View) readsAll() bool { return len(v.reads) == 0 }

// Reads reports whether the user reads s.
func (v View) Reads(s scope.Scope) bool { return v.readsAll() || v.reads.Selects(s.String()) }

// Scope returns the name of s, or HiddenScope.
func (v View) Scope(s scope.Scope) string {
	if v.Reads(s) {
		return s.String()
	}
	return HiddenScope
}

// Tenants returns those of the tenants in which the user reads a scope.
func (v View) Tenants(tenants []string) []string {
	return slices.DeleteFunc(slices.Clone(tenants), func(t string) bool { return !v.reads.Selects(access.WholeTenant(t)) })
}

// Text replaces each name of a scope that the user does not read with HiddenScope.
func (v View) Text(text string) string {
	if v.readsAll() || !strings.Contains(text, "/") {
		return text
	}
	return scopeInText.ReplaceAllStringFunc(text, func(name string) string {
		if !scope.Kind(scopeInText.FindStringSubmatch(name)[1]).Valid() || v.reads.Selects(name) {
			return name
		}
		return HiddenScope
	})
}

// Lease returns l without hidden names in the reason of its end.
func (v View) Lease(l lease.Lease) lease.Lease {
	l.EndDetail = v.Text(l.EndDetail)
	return l
}

// Audit returns a without hidden names in its reason.
func (v View) Audit(a lease.Audit) lease.Audit {
	a.Reason = v.Text(a.Reason)
	return a
}

// Reservation returns r without hidden names in its reasons.
func (v View) Reservation(r reservation.Reservation) reservation.Reservation {
	r.Why, r.EndDetail = v.Text(r.Why), v.Text(r.EndDetail)
	return r
}

// Place returns a request with only those of its scopes that the user reads, and the number of
// the others. A reason that can be about one of those is replaced as a whole, because it names
// holders and quotes users.
func (v View) Place(w waitqueue.Waiter) coordinator.Place {
	if v.readsAll() {
		return coordinator.Place{Waiter: w}
	}
	asked := len(w.Asks)
	w.Asks = slices.DeleteFunc(slices.Clone(w.Asks), func(a waitqueue.Ask) bool { return !v.Reads(a.Scope) })
	hidden := asked - len(w.Asks)
	w.Parked, w.Detail = v.Text(w.Parked), v.Text(w.Detail)
	if hidden > 0 && w.Parked != "" && !v.Reads(w.ParkedBy) {
		w = w.Park(scope.Scope{}, "waits for "+HiddenScope)
	}
	if hidden > 0 && w.Detail != "" {
		w.Detail = "the details can concern " + HiddenScope
	}
	return coordinator.Place{Waiter: w, Hidden: hidden}
}

// redactExplanation removes hidden names from the texts of x. Its queue and its reservations have none.
func (v View) redactExplanation(x *Explanation) {
	x.Reason = v.Text(x.Reason)
	if x.Reset != nil {
		x.Reset.LastFailure = v.Text(x.Reset.LastFailure)
	}
	if x.Drain != nil {
		x.Drain.Detail = v.Text(x.Drain.Detail)
	}
	for _, leases := range [][]lease.Lease{x.Recent, x.Unsettled} {
		for i, l := range leases {
			leases[i] = v.Lease(l)
		}
	}
	for i, a := range x.Audit {
		x.Audit[i] = v.Audit(a)
	}
	for i, h := range x.Holds {
		x.Holds[i].Reason = v.Text(h.Reason)
	}
}

// ScopesOf returns the names of the scopes of a request, with HiddenScope for each hidden one.
func ScopesOf(p coordinator.Place) []string {
	var names []string
	for _, a := range p.Waiter.Asks {
		names = append(names, a.Scope.String())
	}
	return append(names, slices.Repeat([]string{HiddenScope}, p.Hidden)...)
}
