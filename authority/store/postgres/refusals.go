package postgres

import (
	"context"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/authority/store/internal/sqlread"
	"github.com/forgeyard/concurrency/shared/rules/refusal"
	"github.com/forgeyard/concurrency/shared/scope"
)

// insertRefusals counts only the records that are new. It locks the counts in one order.
const insertRefusals = `WITH fresh AS (
		INSERT INTO refusal (id, scope, node, at, reason, turned_away, body)
		SELECT * FROM unnest($1::text[], $2::text[], $3::text[], $4::timestamptz[], $5::text[], $6::boolean[], $7::text[])
		ON CONFLICT DO NOTHING RETURNING scope, at, reason, turned_away)
	INSERT INTO refusal_count AS c (scope, minute, reason, at, requests)
	SELECT scope, date_trunc('minute', at), reason, max(at), count(*) FROM fresh WHERE turned_away GROUP BY 1, 2, 3 ORDER BY 1, 2, 3
	ON CONFLICT (scope, minute, reason) DO UPDATE SET at = GREATEST(c.at, excluded.at), requests = c.requests + excluded.requests`

const trimRefusals = `DELETE FROM refusal WHERE id = ANY(ARRAY(
	SELECT o.id FROM (SELECT DISTINCT * FROM unnest($1::text[], $2::text[])) t(scope, node) CROSS JOIN LATERAL (
		SELECT r.id FROM refusal r WHERE r.scope = t.scope AND r.node = t.node ORDER BY r.at DESC, r.id DESC OFFSET $3) o))`

// PutRefusals implements store.Store. The statements of a pipeline are one transaction.
func (s *Store) PutRefusals(ctx context.Context, records []refusal.Record) error {
	scopes := columnArray(records, func(r refusal.Record) string { return r.Scope.String() })
	nodes := columnArray(records, func(r refusal.Record) string { return r.Job.Node })
	p := &pgx.Batch{}
	p.Queue(insertRefusals, columnArray(records, refusal.Record.ID), scopes, nodes,
		columnArray(records, func(r refusal.Record) time.Time { return r.At }),
		columnArray(records, func(r refusal.Record) string { return string(r.Reason) }),
		columnArray(records, refusal.Record.TurnedAway), columnArray(records, refusal.Record.Encode))
	p.Queue(trimRefusals, scopes, nodes, store.RefusalsOfNode)
	return translateError(s.pool.SendBatch(ctx, p).Close())
}

func (s *Store) Refusal(ctx context.Context, id string) (*refusal.Record, error) {
	return sqlread.FirstOrNil(queryRows(ctx, s.views, sqlread.ScanRefusal, `SELECT body FROM refusal WHERE id = $1`, id))
}

func (s *Store) LatestRefusals(ctx context.Context, of store.Selection, limit int) ([]refusal.Record, error) {
	return s.readList(ctx, listDialect().Refusals(of, limit), sqlread.ScanRefusal)
}

func (s *Store) CountTurnedAway(ctx context.Context, since map[scope.Scope]time.Time) (map[scope.Scope]int, error) {
	var scopes []scope.Scope
	var times []time.Time
	for sc, at := range since {
		scopes, times = append(scopes, sc), append(times, at)
	}
	rows, err := s.views.Query(ctx, `SELECT t.n, sum(c.requests)::bigint FROM unnest($1::text[], $2::timestamptz[]) WITH ORDINALITY AS t(scope, since, n)
		JOIN refusal_count c ON c.scope = t.scope AND c.minute > t.since - interval '1 minute' AND c.at >= t.since GROUP BY t.n`,
		columnArray(scopes, scope.Scope.String), times)
	if err != nil {
		return nil, translateError(err)
	}
	out := map[scope.Scope]int{}
	var n, requests int
	_, err = pgx.ForEachRow(rows, []any{&n, &requests}, func() error {
		out[scopes[n-1]] = requests
		return nil
	})
	return out, translateError(err)
}

func (s *Store) PruneRefusals(ctx context.Context, before time.Time, keep, limit int) (bool, error) {
	more := false
	for _, table := range []string{`refusal`, `refusal_count`} {
		tag, err := s.pool.Exec(ctx, `DELETE FROM `+table+` WHERE ctid = ANY(ARRAY(SELECT ctid FROM `+table+`
			WHERE at <= GREATEST($1::timestamptz - interval '1 microsecond', (SELECT at FROM `+table+` ORDER BY at DESC OFFSET $2 LIMIT 1))
			ORDER BY at LIMIT $3 FOR UPDATE SKIP LOCKED))`, before, keep, limit)
		if err != nil {
			return false, translateError(err)
		}
		more = more || int(tag.RowsAffected()) == limit
	}
	return more, nil
}
