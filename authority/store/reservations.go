package store

import (
	"context"
	"time"

	"github.com/forgeyard/concurrency/shared/rules/reservation"
	"github.com/forgeyard/concurrency/shared/scope"
)

// Reservations lists reservations, freezes and drains for operators. A transaction finds those that it
// needs in Loaded.
type Reservations interface {
	// ListReservations lists them, those that are alive first, then newest first. Their
	// states are the stored ones: reservation.At returns the state at a given time.
	ListReservations(ctx context.Context, f ReservationFilter) ([]reservation.Reservation, error)
}

// ReservationFilter selects reservations, freezes and drains. Zero fields select everything.
type ReservationFilter struct {
	ID     string
	Tenant string
	Kind   reservation.Kind
	On     string    // a scope, or the pattern of a freeze
	Scopes Selection // with the freezes that overlap it
	Ended  bool      // also those that have ended
	AsOf   time.Time // see Cursor; one that has expired by then counts as ended
	After  *Cursor
	Limit  int
}

// Soon is how far ahead reservations are always loaded. They may start while the transaction runs.
const Soon = time.Minute

// PromisedOn groups reservations by the scopes that they cover. A freeze is on each scope that its
// pattern matches.
func PromisedOn(scopes []scope.Scope, reservations []reservation.Reservation) map[scope.ID][]reservation.Reservation {
	out := map[scope.ID][]reservation.Reservation{}
	if len(reservations) == 0 {
		return out
	}
	for _, s := range scopes {
		id := s.ID()
		if _, twice := out[id]; twice {
			continue
		}
		for _, r := range reservations {
			if r.Covers(s) {
				out[id] = append(out[id], r)
			}
		}
	}
	return out
}

// TenantsOf lists the tenants of scopes, each once.
func TenantsOf(scopes []scope.Scope) []string {
	seen, out := map[string]bool{}, []string{}
	for _, s := range scopes {
		if !seen[s.Tenant()] {
			seen[s.Tenant()] = true
			out = append(out, s.Tenant())
		}
	}
	return out
}

// ScopeKey is the key of the scope that r is on; nil for a freeze.
func ScopeKey(r reservation.Reservation) []byte {
	s, err := scope.Parse(r.On)
	if r.Kind == reservation.Freeze || err != nil {
		return nil
	}
	id := s.ID()
	return id[:]
}
