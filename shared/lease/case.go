package lease

import (
	"maps"
	"slices"
	"time"

	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/rules/reservation"
)

// Case is one scope with everything that a decision on it may read: its
// record, its leases that have not ended, and the sessions of their holders
// and of the requester, all loaded under the scope's and the sessions' locks.
type Case struct {
	Scope    Record
	Leases   []Lease
	Sessions map[string]Session

	// What ended leases have left behind; loaded only for decisions on reopening.
	Unsettled []Lease
	Evidence  []Evidence // open and unknown effects of Unsettled

	// Reservations are the reservations that are alive or were consumed by a lease that has not ended,
	// and the freezes that cover the scope.
	Reservations []reservation.Reservation

	// hidden is set only in the short case of a HolderIndex.
	hidden *hiddenLeases
}

// Change is what a rule wants written. Records that it does not name stay as
// they are. Audit entries carry what operators must be able to read later.
type Change struct {
	Scope        *Record
	Leases       []Lease
	Sessions     []Session
	Audit        []Audit
	Evidence     []Evidence
	Reservations []reservation.Reservation
}

// Audit is one line of the audit log.
type Audit struct {
	At     time.Time   `json:"at"`
	Actor  string      `json:"actor"`
	Action string      `json:"action"`
	Scope  string      `json:"scope"`
	Lease  string      `json:"lease"`
	Node   string      `json:"node"`
	Epoch  epoch.Epoch `json:"epoch"`
	Reason string      `json:"reason"`
}

// Apply returns c with ch applied, as the store will hold it afterwards. It never changes the
// slices or maps of c in place; the result shares those that ch leaves alone.
func (c Case) Apply(ch Change) Case {
	if ch.Scope != nil {
		c.Scope = *ch.Scope
	}
	if len(ch.Sessions) > 0 {
		before := c.Sessions
		c.Sessions = make(map[string]Session, len(before)+len(ch.Sessions))
		maps.Copy(c.Sessions, before)
		for _, s := range ch.Sessions {
			c.Sessions[s.ID] = s
		}
	}
	c.Leases = mergeAndFilterRows(c.Leases, ch.Leases, leaseID, func(l *Lease) bool { return l.State != Ended })
	c.Unsettled = mergeAndFilterRows(c.Unsettled, ch.Leases, leaseID, func(l *Lease) bool { return l.Unsettled })
	c.Evidence = mergeAndFilterRows(c.Evidence, ch.Evidence, effectID, func(e *Evidence) bool { return e.Unresolved() })
	c.Reservations = mergeRows(c.Reservations, ch.Reservations, reservationID)
	return c
}

func leaseID(l *Lease) string                         { return l.ID }
func sessionID(s *Session) string                     { return s.ID }
func effectID(e *Evidence) string                     { return e.Effect.ID }
func reservationID(r *reservation.Reservation) string { return r.ID }

func filter[T any](rows []T, want func(T) bool) []T {
	var out []T
	for _, v := range rows {
		if want(v) {
			out = append(out, v)
		}
	}
	return out
}

// merge combines ch with a later change, whose rows win: one row per key. It copies both, as Apply copies the
// leases. So a loop over leases uses changeEach or mergeAll.
func (ch Change) merge(later Change) Change {
	out := Change{
		Scope:        ch.Scope,
		Leases:       mergeRows(ch.Leases, later.Leases, leaseID),
		Sessions:     mergeRows(ch.Sessions, later.Sessions, sessionID),
		Audit:        slices.Concat(ch.Audit, later.Audit),
		Evidence:     mergeRows(ch.Evidence, later.Evidence, effectID),
		Reservations: mergeRows(ch.Reservations, later.Reservations, reservationID),
	}
	if later.Scope != nil {
		out.Scope = later.Scope
	}
	return out
}

// mergeAndFilterRows lists the later rows first, then the earlier ones that they do not replace. It
// drops rows for which stays is false.
func mergeAndFilterRows[T any](before, later []T, key func(*T) string, stays func(*T) bool) []T {
	if len(later) == 0 {
		return before
	}
	var out []T
	add := func(row *T) {
		if out == nil {
			out = make([]T, 0, len(later)+len(before))
		}
		out = append(out, *row)
	}
	for i := range later {
		if stays(&later[i]) {
			add(&later[i])
		}
	}
	isReplaced := indexKeys(later, key)
	for i := range before {
		if stays(&before[i]) && !isReplaced(key(&before[i])) {
			add(&before[i])
		}
	}
	return slices.Clip(out)
}

// mergeRows is mergeAndFilterRows without a filter.
func mergeRows[T any](before, later []T, key func(*T) string) []T {
	if len(before) == 0 {
		return later
	}
	return mergeAndFilterRows(before, later, key, func(*T) bool { return true })
}

// maxScannedRows is the number of rows up to which a linear search is faster than a map.
const maxScannedRows = 8

// indexKeys returns a function that reports whether one of the rows has a key.
func indexKeys[T any](rows []T, key func(*T) string) func(id string) bool {
	if len(rows) <= maxScannedRows {
		return func(id string) bool { return containsKey(rows, id, key) }
	}
	keys := make(map[string]bool, len(rows))
	for i := range rows {
		keys[key(&rows[i])] = true
	}
	return func(id string) bool { return keys[id] }
}

func containsKey[T any](rows []T, id string, key func(*T) string) bool {
	for i := range rows {
		if key(&rows[i]) == id {
			return true
		}
	}
	return false
}
