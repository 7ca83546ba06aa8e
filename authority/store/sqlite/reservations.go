package sqlite

import (
	"context"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/authority/store/internal/sqlread"
	"github.com/forgeyard/concurrency/shared/reservation"
)

const (
	// The second part is the next reservation: its start is when the scope is due.
	reservationsOfScope = `SELECT ` + sqlread.ReservationColumns + ` FROM reservation r WHERE r.scope_id = ?1 AND r.state IN ('pending', 'active')
		  AND (?2 OR r.state = 'active' OR r.kind <> 'units' OR r.starts_at <= ?3 OR r.hard AND (?4 = 0 OR r.starts_at <= ?3 + ?4))
		UNION SELECT * FROM (SELECT ` + sqlread.ReservationColumns + ` FROM reservation r WHERE r.scope_id = ?1 AND r.state IN ('pending', 'active')
		  AND r.starts_at > ?3 ORDER BY r.starts_at LIMIT 1)
		UNION ALL SELECT ` + sqlread.ReservationColumns + ` FROM lease l JOIN reservation r ON r.lease = l.id AND r.state = 'consumed'
		 WHERE l.scope_id = ?1 AND l.state <> 'ended' ORDER BY id`
	freezesOfTenant = `SELECT ` + sqlread.ReservationColumns + ` FROM reservation r
		WHERE r.kind = 'freeze' AND r.tenant = ? AND r.state IN ('pending', 'active') ORDER BY r.id`
)

// loadReservations reads the reservations on the scopes, and the named freezes.
func (s *Store) loadReservations(ctx context.Context, tx querier, b store.Batch, l *store.Loaded) error {
	var found []reservation.Reservation
	query := func(text string, args ...any) error {
		rows, err := tx.QueryContext(ctx, text, args...)
		reservations, err := collectRows(rows, err, sqlread.ScanReservation)
		found = append(found, reservations...)
		return err
	}
	soon := toMicros(s.now().Add(store.Soon))
	for id, rec := range l.Scopes {
		if err := query(reservationsOfScope, id[:], b.Calendar || rec.Queued > 0, soon, b.Ahead.Microseconds()); err != nil {
			return err
		}
	}
	for _, tenant := range store.TenantsOf(b.Scopes) {
		if err := query(freezesOfTenant, tenant); err != nil {
			return err
		}
	}
	l.Promises = store.PromisedOn(b.Scopes, found)
	found = nil
	for _, id := range b.Freezes {
		if err := query(`SELECT `+sqlread.ReservationColumns+` FROM reservation r WHERE r.id = ? AND r.kind = 'freeze'`, id); err != nil {
			return err
		}
	}
	l.Freezes = make(map[string]reservation.Reservation, len(found))
	for _, r := range found {
		l.Freezes[r.ID] = r
	}
	return nil
}

// putReservation inserts a reservation, or updates its mutable columns. One that has ended is never
// changed.
const putReservation = `INSERT INTO reservation (id, kind, tenant, scope_id, covers, owner, why, cause, units, hard, starts_at, expires_at, state,
	lease, ended_at, ended_by, end_detail, spares)
	VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?)
	ON CONFLICT (id) DO UPDATE SET expires_at = excluded.expires_at, state = excluded.state, lease = excluded.lease,
	ended_at = excluded.ended_at, ended_by = excluded.ended_by, end_detail = excluded.end_detail
	WHERE reservation.covers = excluded.covers AND reservation.state IN ('pending', 'active', 'consumed')`

func putReservations(ctx context.Context, tx writeTx, reservations []reservation.Reservation) error {
	for _, r := range reservations {
		_, err := tx.ExecContext(ctx, putReservation, r.ID, string(r.Kind), r.Tenant(), store.ScopeKey(r), r.On, r.Owner, r.Why, string(r.Cause),
			r.Units, r.Hard, toMicros(r.StartsAt), toMicros(r.ExpiresAt), string(r.State), r.Lease, toMicros(r.EndedAt), r.EndedBy, r.EndDetail, r.Except)
		if err != nil {
			return translateError(err)
		}
	}
	return nil
}
