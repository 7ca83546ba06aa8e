package lease

import (
	"cmp"
	"iter"
	"maps"
	"slices"

	"github.com/forgeyard/concurrency/shared/rules/reservation"
)

// leaseRule decides about l, whose session is s. Of the leases of its scope, c has only l, and it has no evidence.
type leaseRule func(c Case, l Lease, s Session) Change

// stepThrough calls rule for each lease, and yields the changes. Each call sees the record, the sessions and the
// reservations as the calls before it have left them. It sees no other lease, so the cost of a step does not grow
// with the number of holders.
func (c Case) stepThrough(leases []Lease, rule leaseRule) iter.Seq[Change] {
	return func(yield func(Change) bool) {
		view := Case{Scope: c.Scope, Sessions: c.Sessions, Reservations: c.Reservations}
		ownsSessions := false
		for i := range leases {
			view.Leases = leases[i : i+1 : i+1]
			step := rule(view, leases[i], view.Sessions[leases[i].Session])
			if step.isEmpty() {
				continue
			}
			if !yield(step) {
				return
			}
			if !ownsSessions {
				view.Sessions = make(map[string]Session, len(c.Sessions))
				maps.Copy(view.Sessions, c.Sessions)
				ownsSessions = true
			}
			for _, s := range step.Sessions {
				view.Sessions[s.ID] = s
			}
			view = view.Apply(Change{Scope: step.Scope, Reservations: step.Reservations})
		}
	}
}

// changeEach returns the steps of rule over leases as one change.
func (c Case) changeEach(leases []Lease, rule leaseRule) Change {
	return mergeAll(slices.Collect(c.stepThrough(leases, rule)))
}

// mergeAll merges changes in their order, with the result of merge. It copies each row once.
func mergeAll(steps []Change) Change {
	if len(steps) == 1 {
		return steps[0]
	}
	var out Change
	for _, step := range steps {
		out.Scope = cmp.Or(step.Scope, out.Scope)
		out.Audit = append(out.Audit, step.Audit...)
	}
	out.Leases = collectLatestRows(steps, func(ch Change) []Lease { return ch.Leases }, leaseID)
	out.Sessions = collectLatestRows(steps, func(ch Change) []Session { return ch.Sessions }, sessionID)
	out.Evidence = collectLatestRows(steps, func(ch Change) []Evidence { return ch.Evidence }, effectID)
	out.Reservations = collectLatestRows(steps, func(ch Change) []reservation.Reservation { return ch.Reservations }, reservationID)
	return out
}

// collectLatestRows returns the last row of each key, with those of later steps first.
func collectLatestRows[T any](steps []Change, rowsOf func(Change) []T, key func(*T) string) []T {
	var out []T
	isListed := map[string]bool{}
	for _, step := range slices.Backward(steps) {
		rows := rowsOf(step)
		for i := range rows {
			if id := key(&rows[i]); !isListed[id] {
				isListed[id] = true
				out = append(out, rows[i])
			}
		}
	}
	return out
}

func (ch Change) isEmpty() bool {
	rows := len(ch.Leases) + len(ch.Sessions) + len(ch.Audit) + len(ch.Evidence) + len(ch.Reservations)
	return ch.Scope == nil && rows == 0
}
