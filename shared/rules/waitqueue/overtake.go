package waitqueue

import (
	"fmt"
	"time"

	"github.com/forgeyard/concurrency/shared/scope"
)

// IsSet reports whether w asks for several scopes together. A set never passes another request.
func (w Waiter) IsSet() bool { return len(w.ScopeRequests) > 1 }

// PassUntil returns the time until which later requests may overtake w in the queue of a scope. It
// returns the zero time if w may never be overtaken (DESIGN 3, Request 3).
func (w Waiter) PassUntil(sc scope.Scope) time.Time {
	for _, a := range w.ScopeRequests {
		if a.Scope == sc && a.PassFor > 0 && w.IsSet() {
			return w.Placed().Add(a.PassFor)
		}
	}
	return time.Time{}
}

// LetsPass reports whether a request for sc alone may be granted while w has to wait. A clock that
// was stepped back to before the arrival of w lets nobody pass.
func (w Waiter) LetsPass(sc scope.Scope, now time.Time) bool {
	return now.Before(w.PassUntil(sc)) && !now.Before(w.Placed())
}

// WhyKept explains to a request for sc alone why it cannot pass w. It is empty unless w is a set
// that keeps the scope for itself.
func (w Waiter) WhyKept(sc scope.Scope, now time.Time) string {
	if !w.IsSet() || w.LetsPass(sc, now) {
		return ""
	}
	text := fmt.Sprintf("waits for a set of %d scopes", len(w.ScopeRequests))
	if until := w.PassUntil(sc); !until.IsZero() {
		return fmt.Sprintf("%s, and the time in which other jobs could pass it is over (pass_for: %s)", text, until.Sub(w.Placed()))
	}
	return text + ", and no job may pass it unless the policy sets pass_for"
}
