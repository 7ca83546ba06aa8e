package postgres

import (
	"slices"
	"sync"

	"github.com/jackc/pgx/v5"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/authority/store/internal/sqlread"
	"github.com/forgeyard/concurrency/shared/rules/reservation"
)

// queueReservationReads asks for the reservations on the scopes. Only named freezes are
// locked: those that cover a scope may be lifted while it is granted, as if that
// had come a moment later.
//
// The second part is the next reservation of each scope: its start is when the scope is due.
func queueReservationReads(p *pgx.Batch, b store.Batch, ids [][]byte) {
	p.Queue(`SELECT `+sqlread.ReservationColumns+` FROM reservation r JOIN scope c ON c.id = r.scope_id
		 WHERE r.scope_id = ANY($1::bytea[]) AND r.state IN ('pending', 'active')
		   AND ($3 OR c.queued > 0 OR r.state = 'active' OR r.kind <> 'units' OR r.starts_at <= clock_timestamp() + $4::interval
		        OR r.hard AND ($5::interval = '0' OR r.starts_at <= clock_timestamp() + $4::interval + $5::interval))
		UNION SELECT n.* FROM unnest($1::bytea[]) AS s(id) CROSS JOIN LATERAL (SELECT `+sqlread.ReservationColumns+` FROM reservation r
		 WHERE r.scope_id = s.id AND r.state IN ('pending', 'active') AND r.starts_at > clock_timestamp() + $4::interval ORDER BY r.starts_at LIMIT 1) n
		UNION ALL SELECT `+sqlread.ReservationColumns+` FROM reservation r WHERE r.kind = 'freeze' AND r.tenant = ANY($2::text[]) AND r.state IN ('pending', 'active')
		UNION ALL SELECT `+sqlread.ReservationColumns+` FROM lease l JOIN reservation r ON r.lease = l.id AND r.state = 'consumed'
		 WHERE l.scope_id = ANY($1::bytea[]) AND l.state <> 'ended'
		ORDER BY id`, ids, store.TenantsOf(b.Scopes), b.Calendar, store.Soon, b.Ahead)
	if len(b.Freezes) > 0 {
		p.Queue(`SELECT `+sqlread.ReservationColumns+` FROM reservation r WHERE r.id = ANY($1::text[]) AND r.kind = 'freeze' ORDER BY r.id FOR UPDATE`, b.Freezes)
	}
}

func readReservations(r pgx.BatchResults, l *snapshot, b store.Batch) error {
	reservations, err := readNextRows(r, sqlread.ScanReservation)
	if err != nil {
		return err
	}
	l.Reservations = store.PromisedOn(b.Scopes, reservations)
	l.freezes = slices.DeleteFunc(reservations, func(r reservation.Reservation) bool { return r.Kind != reservation.Freeze })
	if len(b.Freezes) == 0 {
		return nil
	}
	freezes, err := readNextRows(r, sqlread.ScanReservation)
	l.Freezes = make(map[string]reservation.Reservation, len(freezes))
	for _, f := range freezes {
		l.Freezes[f.ID] = f
	}
	return err
}

var upsertReservations = sync.OnceValue(func() string {
	return sqlread.Reservations().Upsert(`SELECT * FROM `+reservationWriter().unnestAs("t")) + sqlread.ReservationIsUpdatable
})

// queueReservationWrites inserts reservations, or updates their mutable columns.
func queueReservationWrites(p *pgx.Batch, rs []reservation.Reservation) {
	for i := range rs { // one by one, in their order: they are few
		p.Queue(upsertReservations(), reservationWriter().buildArrays(rs[i:i+1])...)
	}
}
