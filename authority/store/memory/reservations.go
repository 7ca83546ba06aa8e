package memory

import (
	"slices"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/reservation"
	"github.com/forgeyard/concurrency/shared/scope"
)

// putReservation inserts a reservation, or updates its mutable fields. One that has ended is never
// changed.
func (r *records) putReservation(p reservation.Reservation) {
	row, exists := r.reservations.get(p.ID)
	if !exists {
		r.reservations.put(p)
	} else if row.On == p.On && (row.State.Alive() || row.State == reservation.Consumed) {
		row.ExpiresAt, row.State, row.Lease = p.ExpiresAt, p.State, p.Lease
		row.EndedAt, row.EndedBy, row.EndDetail = p.EndedAt, p.EndedBy, p.EndDetail
		r.reservations.put(row)
	}
}

func (l *loader) loadFreezes() error {
	if err := l.lockRows(lockFreeze, slices.Clone(l.batch.Freezes)...); err != nil {
		return err
	}
	for _, p := range l.reservations.lookup(l.batch.Freezes) {
		if p.Kind == reservation.Freeze {
			putInMap(&l.out.Freezes, p.ID, *p)
		}
	}
	return nil
}

func (l *loader) loadReservations() {
	for i, sc := range l.batch.Scopes {
		rows := l.relevantReservations(sc)
		for _, held := range l.heldOfScope.of[sc] {
			rows = append(rows, l.consumedBy.of[held.ID]...)
		}
		if len(rows) > 0 {
			putInMap(&l.out.Promises, l.ids[i], l.reservations.cloneRows(l.reservations.sortDistinct(rows)))
		}
	}
}

// relevantReservations returns the reservations on a scope, without those that store.Loaded may leave out.
func (l *loader) relevantReservations(sc scope.Scope) []*reservation.Reservation {
	rows := filterRows(l.aliveReservations.rows, func(p *reservation.Reservation) bool { return p.Covers(sc) })
	if len(rows) == 0 || l.batch.Calendar || l.scopeRecord(sc).Queued > 0 {
		return rows
	}
	soon := l.now().Add(store.Soon)
	var next *reservation.Reservation
	for _, p := range rows {
		if p.Kind != reservation.Freeze && p.StartsAt.After(soon) && (next == nil || p.StartsAt.Before(next.StartsAt)) {
			next = p
		}
	}
	return filterRows(rows, func(p *reservation.Reservation) bool {
		inReach := p.Hard && (l.batch.Ahead == 0 || !p.StartsAt.After(soon.Add(l.batch.Ahead)))
		return p == next || inReach || p.State == reservation.Active || p.Kind != reservation.Units || !p.StartsAt.After(soon)
	})
}
