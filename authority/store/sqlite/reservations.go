package sqlite

import (
	"context"
	"sync"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/authority/store/internal/sqlread"
	"github.com/forgeyard/concurrency/shared/rules/reservation"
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
	l.Reservations = store.PromisedOn(b.Scopes, found)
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

var putReservation = sync.OnceValue(func() string {
	return upsertRow(sqlread.Reservations()) + sqlread.ReservationIsUpdatable
})

func putReservations(ctx context.Context, tx writeTx, reservations []reservation.Reservation) error {
	for _, r := range reservations {
		if _, err := tx.ExecContext(ctx, putReservation(), rowValues(sqlread.Reservations(), &r)...); err != nil {
			return translateError(err)
		}
	}
	return nil
}
