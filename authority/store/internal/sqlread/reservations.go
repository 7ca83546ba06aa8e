package sqlread

import (
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/rules/reservation"
)

// ReservationRow is a reservation with the values that its row has besides.
type ReservationRow struct {
	reservation.Reservation
	tenant  string
	scopeID []byte
}

// Reservations returns the table reservation.
func Reservations() Table[reservation.Reservation, ReservationRow] { return reservationTable }

var reservationTable = Table[reservation.Reservation, ReservationRow]{
	Name: "reservation",
	Columns: []Column[ReservationRow]{
		{"id", Fixed, func(r *ReservationRow) any { return &r.ID }},
		{"kind", Fixed, func(r *ReservationRow) any { return (*string)(&r.Kind) }},
		{"tenant", Fixed | Derived, func(r *ReservationRow) any { return &r.tenant }},
		{"scope_id", Fixed | Derived, func(r *ReservationRow) any { return &r.scopeID }},
		{"covers", Fixed, func(r *ReservationRow) any { return &r.On }},
		{"owner", Fixed, func(r *ReservationRow) any { return &r.Owner }},
		{"why", Fixed, func(r *ReservationRow) any { return &r.Why }},
		{"cause", Fixed, func(r *ReservationRow) any { return (*string)(&r.Cause) }},
		{"units", Fixed, func(r *ReservationRow) any { return &r.Units }},
		{"hard", Fixed, func(r *ReservationRow) any { return &r.Hard }},
		{"starts_at", Fixed | Required, func(r *ReservationRow) any { return &r.StartsAt }},
		{"expires_at", Updated, func(r *ReservationRow) any { return &r.ExpiresAt }},
		{"state", Updated, func(r *ReservationRow) any { return (*string)(&r.State) }},
		{"lease", Updated, func(r *ReservationRow) any { return &r.Lease }},
		{"ended_at", Updated, func(r *ReservationRow) any { return &r.EndedAt }},
		{"ended_by", Updated, func(r *ReservationRow) any { return &r.EndedBy }},
		{"end_detail", Updated, func(r *ReservationRow) any { return &r.EndDetail }},
		{"spares", Fixed, func(r *ReservationRow) any { return &r.Except }},
	},
	ToRow: func(r *reservation.Reservation) ReservationRow {
		return ReservationRow{Reservation: *r, tenant: r.Tenant(), scopeID: store.ScopeKey(*r)}
	},
	fromRow: func(r *ReservationRow) (reservation.Reservation, error) { return r.Reservation, nil },
}

// ReservationIsUpdatable is the WHERE clause for Reservations.Upsert. A reservation that has ended is
// never changed, whatever the transaction has read.
const ReservationIsUpdatable = ` WHERE reservation.covers = excluded.covers AND reservation.state IN ('pending', 'active', 'consumed')`

// ReservationColumns are the columns that ScanReservation reads, of the table reservation named r.
const ReservationColumns = `r.id, r.kind, r.covers, r.owner, r.why, r.cause, r.units, r.hard, r.starts_at, r.expires_at, r.state, r.lease,
	r.ended_at, r.ended_by, r.end_detail, r.spares`

// ScanReservation reads ReservationColumns.
func ScanReservation(r Row) (reservation.Reservation, error) { return reservationTable.scan(r) }
