package postgres

import (
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/authority/store/internal/sqlread"
	"github.com/forgeyard/concurrency/shared/idempotency"
)

func keyIDs(names []idempotency.Name) [][]byte {
	return columnArray(names, func(n idempotency.Name) []byte { id := n.ID(); return id[:] })
}

// queueKeyLocks locks the records of these names. It inserts a missing one, so that a second
// transaction with the same name waits here. queueKeyWrites deletes those that are still
// unused at the end.
func queueKeyLocks(p *pgx.Batch, names []idempotency.Name) {
	if len(names) == 0 {
		return
	}
	ids := keyIDs(names)
	p.Queue(`INSERT INTO idempotency (id) SELECT DISTINCT id FROM unnest($1::bytea[]) AS t(id) ORDER BY id ON CONFLICT DO NOTHING`, ids)
	p.Queue(`SELECT i.state, i.body FROM idempotency i WHERE i.id = ANY($1::bytea[]) ORDER BY i.id FOR UPDATE`, ids)
}

// keyOwnerSessions adds the sessions of running executions, whose state the rules need.
const keyOwnerSessions = ` UNION ALL SELECT i.session FROM idempotency i WHERE i.id = ANY(@keys::bytea[]) AND i.state = 'in-progress'`

func readKeys(r pgx.BatchResults, l *store.Loaded, names []idempotency.Name) error {
	if len(names) == 0 {
		return nil
	}
	if _, err := r.Exec(); err != nil {
		return translateError(err)
	}
	records, err := readNextRows(r, scanKey)
	if err != nil {
		return err
	}
	l.Keys = make(map[idempotency.ID]idempotency.Record, len(records))
	for _, rec := range records {
		if rec.State != "" {
			l.Keys[rec.Name.ID()] = rec
		}
	}
	if wanted := countDistinctNames(names); len(records) < wanted { // pruned between the two statements
		return fmt.Errorf("%w: %d of %d idempotency records are locked", store.ErrConflict, len(records), wanted)
	}
	return nil
}

func countDistinctNames(names []idempotency.Name) int {
	seen := make(map[idempotency.Name]bool, len(names))
	for _, n := range names {
		seen[n] = true
	}
	return len(seen)
}

// scanKey returns the zero record for a name that nobody has used.
func scanKey(row sqlread.Row) (idempotency.Record, error) {
	var state, body string
	if err := row.Decode(&state, &body); err != nil || state == "new" {
		return idempotency.Record{}, err
	}
	return store.DecodeKey(body)
}

// queueKeyWrites changes records that queueKeyLocks has locked.
func queueKeyWrites(p *pgx.Batch, names []idempotency.Name, rs []idempotency.Record) {
	if len(rs) > 0 {
		p.Queue(`UPDATE idempotency i SET tenant = t.tenant, operation = t.operation, state = t.state, attempt = t.attempt, session = t.session,
			begun_at = t.begun_at, keep_until = t.keep_until, body = t.body, ended_at = t.ended_at
			FROM unnest($1::bytea[], $2::text[], $3::text[], $4::text[], $5::text[], $6::text[], $7::timestamptz[], $8::timestamptz[], $9::text[],
			$10::timestamptz[])
			AS t(id, tenant, operation, state, attempt, session, begun_at, keep_until, body, ended_at) WHERE i.id = t.id`,
			columnArray(rs, func(r idempotency.Record) []byte { id := r.Name.ID(); return id[:] }),
			columnArray(rs, func(r idempotency.Record) string { return r.Name.Tenant }),
			columnArray(rs, func(r idempotency.Record) string { return r.Name.Operation }),
			columnArray(rs, func(r idempotency.Record) string { return string(r.State) }),
			columnArray(rs, func(r idempotency.Record) string { return r.Attempt }),
			columnArray(rs, func(r idempotency.Record) string { return r.Session }),
			columnArray(rs, func(r idempotency.Record) time.Time { return r.BegunAt }),
			columnArray(rs, func(r idempotency.Record) *time.Time { return timeOrNull(r.KeepUntil) }),
			columnArray(rs, store.EncodeKey),
			columnArray(rs, func(r idempotency.Record) *time.Time { return timeOrNull(r.EndedAt) }))
	}
	if len(names) > 0 {
		p.Queue(`DELETE FROM idempotency WHERE id = ANY($1::bytea[]) AND state = 'new'`, keyIDs(names))
	}
}
