package postgres

import (
	"slices"

	"github.com/jackc/pgx/v5"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/authority/store/internal/sqlread"
	"github.com/forgeyard/concurrency/shared/reservation"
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
	rows, err := r.Query()
	reservations, err := collectRows(rows, err, sqlread.ScanReservation)
	if err != nil {
		return err
	}
	l.Promises = store.PromisedOn(b.Scopes, reservations)
	l.freezes = slices.DeleteFunc(reservations, func(r reservation.Reservation) bool { return r.Kind != reservation.Freeze })
	if len(b.Freezes) == 0 {
		return nil
	}
	rows, err = r.Query()
	freezes, err := collectRows(rows, err, sqlread.ScanReservation)
	l.Freezes = make(map[string]reservation.Reservation, len(freezes))
	for _, f := range freezes {
		l.Freezes[f.ID] = f
	}
	return err
}

// queueReservationWrites inserts reservations, or updates their mutable columns. One that has ended
// is never changed, whatever the transaction has read.
func queueReservationWrites(p *pgx.Batch, rs []reservation.Reservation) {
	for _, r := range rs { // few, and seldom: no arrays
		p.Queue(`INSERT INTO reservation AS r (id, kind, tenant, scope_id, covers, owner, why, cause, units, hard, starts_at, expires_at, state,
			lease, ended_at, ended_by, end_detail, spares)
			VALUES ($1, $2, $3, $4, $5, $6, $7, $8, $9, $10, $11, $12, $13, $14, $15, $16, $17, $18)
			ON CONFLICT (id) DO UPDATE SET expires_at = excluded.expires_at, state = excluded.state, lease = excluded.lease,
			ended_at = excluded.ended_at, ended_by = excluded.ended_by, end_detail = excluded.end_detail
			WHERE r.covers = excluded.covers AND r.state IN ('pending', 'active', 'consumed')`,
			r.ID, string(r.Kind), r.Tenant(), store.ScopeKey(r), r.On, r.Owner, r.Why, string(r.Cause), r.Units, r.Hard, r.StartsAt, timeOrNull(r.ExpiresAt),
			string(r.State), r.Lease, timeOrNull(r.EndedAt), r.EndedBy, r.EndDetail, r.Except)
	}
}
