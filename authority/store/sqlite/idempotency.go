package sqlite

import (
	"context"
	"database/sql"
	"errors"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/authority/store/internal/sqlread"
	"github.com/forgeyard/concurrency/shared/idempotency"
)

const (
	selectKey = `SELECT i.body FROM idempotency i WHERE i.id = ?`
	putKey    = `INSERT INTO idempotency (id, tenant, operation, state, attempt, session, begun_at, keep_until, body, ended_at) VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?, ?)
		ON CONFLICT (id) DO UPDATE SET state = excluded.state, attempt = excluded.attempt, session = excluded.session, begun_at = excluded.begun_at,
		keep_until = excluded.keep_until, body = excluded.body, ended_at = excluded.ended_at`
)

func scanKey(r sqlread.Row) (idempotency.Record, error) {
	var body string
	if err := r.Decode(&body); err != nil {
		return idempotency.Record{}, err
	}
	return store.DecodeKey(body)
}

func loadKeys(ctx context.Context, tx querier, names []idempotency.Name) (map[idempotency.ID]idempotency.Record, error) {
	if len(names) == 0 {
		return nil, nil
	}
	out := make(map[idempotency.ID]idempotency.Record, len(names))
	for _, n := range names {
		id := n.ID()
		rec, err := scanKey(decoder{tx.QueryRowContext(ctx, selectKey, id[:])})
		if errors.Is(err, sql.ErrNoRows) {
			continue
		}
		if err != nil {
			return nil, translateError(err)
		}
		out[id] = rec
	}
	return out, nil
}

func putKeys(ctx context.Context, tx writeTx, rs []idempotency.Record) error {
	for _, r := range rs {
		id := r.Name.ID()
		_, err := tx.ExecContext(ctx, putKey, id[:], r.Name.Tenant, r.Name.Operation, string(r.State), r.Attempt, r.Session,
			toMicros(r.BegunAt), toMicros(r.KeepUntil), store.EncodeKey(r), toMicros(r.EndedAt))
		if err != nil {
			return translateError(err)
		}
	}
	return nil
}
