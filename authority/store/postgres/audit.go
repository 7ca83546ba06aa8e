package postgres

import (
	"context"
	"errors"
	"fmt"
	"math"
	"strings"
	"sync"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/authority/store/internal/sqlread"
	"github.com/forgeyard/concurrency/authority/store/listsql"
	"github.com/forgeyard/concurrency/internal/auditaction"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/refusal"
	"github.com/forgeyard/concurrency/shared/scope"
)

// lineColumns bounds the time: a row that was changed to 'infinity' must still be readable.
var lineColumns = sync.OnceValue(func() string {
	return sqlread.Audit().Join(boundTime) + `, seq`
})

func boundTime(_ int, c sqlread.Column[sqlread.AuditRow]) string {
	if c.Name == "at" {
		return `LEAST(GREATEST(at, '0001-01-02'), '9999-12-30') AS bounded`
	}
	return c.Name
}

// isDecision is the predicate of the index audit_decisions.
const isDecision = `(starts_with(actor, '` + store.PersonPrefix + `') OR action = '` + auditaction.FreezeOverridden + `'
	OR (action = '` + auditaction.ScopeReopened + `' AND strpos(actor, '` + auditaction.ActorOnNode + `') > 0))`

// auditSearch is the condition of a query, with its arguments.
type auditSearch struct {
	where string
	args  []any
}

// addArg adds an argument and returns its placeholder.
func (q *auditSearch) addArg(v any) string {
	q.args = append(q.args, v)
	return fmt.Sprintf("$%d", len(q.args))
}

func (q *auditSearch) addCondition(condition string) { q.where += ` AND ` + condition }

func newAuditSearch(f store.AuditFilter) *auditSearch {
	q := &auditSearch{where: `true`}
	if f.On != nil {
		q.addCondition(`scope = ` + q.addArg(*f.On))
	}
	for _, patterns := range f.Within {
		q.addScopePatterns(patterns)
	}
	if !f.Since.IsZero() {
		q.addCondition(`at >= ` + q.addArg(f.Since))
	}
	if !f.Until.IsZero() {
		q.addCondition(`at < ` + q.addArg(f.Until))
	}
	if f.OfPeople() {
		q.addCondition(isDecision)
	}
	if f.By == store.Nodes {
		q.addCondition(`NOT ` + isDecision)
	}
	if f.Actor != "" {
		q.addCondition(`actor = ` + q.addArg(f.Actor))
	}
	if len(f.Actions) > 0 {
		q.addCondition(`action = ANY(` + q.addArg(f.Actions) + `::text[])`)
	}
	if f.Node != "" {
		q.addCondition(`node = ` + q.addArg(f.Node))
	}
	if f.Text != "" {
		q.addCondition(fmt.Sprintf(`(strpos(lower(scope), %[1]s) > 0 OR strpos(lower(node), %[1]s) > 0 OR strpos(lower(actor), %[1]s) > 0)`, q.addArg(strings.ToLower(f.Text))))
	}
	return q
}

func (q *auditSearch) addScopePatterns(patterns []string) {
	like := strings.NewReplacer(`\`, `\\`, `%`, `\%`, `_`, `\_`, `*`, `%`)
	either := `false`
	for _, pattern := range patterns {
		either += ` OR scope LIKE ` + q.addArg(like.Replace(pattern))
		if !store.WholeTenants(pattern) {
			either += ` AND strpos(scope, ' ') = 0`
		}
	}
	q.addCondition(`scope <> '' AND (` + either + `)`)
}

func (s *Store) FindAudit(ctx context.Context, f store.AuditFilter, after *store.AuditKey, limit int) ([]store.AuditLine, error) {
	q, order := newAuditSearch(f), `at DESC, seq DESC`
	if f.BySeq() {
		order = `seq DESC`
	}
	switch {
	case after == nil:
	case f.BySeq():
		q.addCondition(`seq < ` + q.addArg(after.Seq))
	default:
		q.addCondition(fmt.Sprintf(`at <= %[1]s AND (at < %[1]s OR seq < %s)`, q.addArg(after.At), q.addArg(after.Seq)))
	}
	return queryRows(ctx, s.views, sqlread.ScanAuditLine, fmt.Sprintf(`SELECT %s FROM audit WHERE %s ORDER BY %s LIMIT %d`, lineColumns(), q.where, order, limit), q.args...)
}

func (s *Store) CountAudit(ctx context.Context, f store.AuditFilter, most int) (int, error) {
	q := newAuditSearch(f)
	return s.queryCount(ctx, listsql.Query{Text: fmt.Sprintf(`SELECT count(*) FROM (SELECT 1 FROM audit WHERE %s LIMIT %d) a`, q.where, most), Args: q.args})
}

// How SettledAudit waits for the transactions that write lines.
const (
	writersPause = `SELECT pg_sleep(0.005)`
	writersPolls = 40
)

// auditWriters lists the transactions that may have drawn a number of the audit log. An INSERT
// locks its table before it draws the number, and keeps the lock until its commit is visible
// (https://www.postgresql.org/docs/current/explicit-locking.html). The sequence caches no
// numbers, so later transactions draw higher ones.
const auditWriters = `SELECT virtualtransaction FROM pg_locks WHERE locktype = 'relation' AND mode = 'RowExclusiveLock' AND granted
	AND relation = 'audit'::regclass AND database = (SELECT oid FROM pg_database WHERE datname = current_database())`

func (s *Store) AuditLines(ctx context.Context, after, through int64, limit int) ([]store.AuditLine, error) {
	return queryRows(ctx, s.views, sqlread.ScanAuditLine, `SELECT `+lineColumns()+` FROM audit WHERE seq > $1 AND seq <= $2 ORDER BY seq LIMIT $3`, after, through, limit)
}

// SettledAudit implements store.Store. Transactions commit their numbers out of order, and one
// that rolls back leaves a gap for ever. A gap is final once the writers of that moment have ended.
func (s *Store) SettledAudit(ctx context.Context, after int64, limit int) ([]store.AuditLine, error) {
	lines, err := s.AuditLines(ctx, after, math.MaxInt64, limit)
	gapless := 0
	for gapless < len(lines) && lines[gapless].Seq == after+int64(gapless)+1 {
		gapless++
	}
	if err != nil || gapless == len(lines) {
		return lines, err
	}
	if ended, err := s.awaitAuditWriters(ctx); err != nil || !ended {
		return lines[:gapless], err
	}
	return s.AuditLines(ctx, after, lines[len(lines)-1].Seq, limit)
}

// awaitAuditWriters waits a short time for the transactions that write lines now, and reports
// whether all of them have ended.
func (s *Store) awaitAuditWriters(ctx context.Context) (bool, error) {
	writers, err := queryRows(ctx, s.pool, sqlread.ScanValue[string], auditWriters)
	for polls := 0; err == nil && len(writers) > 0 && polls < writersPolls; polls++ {
		if _, err := s.pool.Exec(ctx, writersPause); err != nil {
			return false, translateError(err)
		}
		writers, err = queryRows(ctx, s.pool, sqlread.ScanValue[string], auditWriters+` AND virtualtransaction = ANY($1::text[])`, writers)
	}
	return err == nil && len(writers) == 0, err
}

func (s *Store) AuditHead(ctx context.Context) (store.AuditLink, error) {
	return sqlread.FirstOrZero(queryRows(ctx, s.views, sqlread.ScanLink, `SELECT `+sqlread.LinkColumns+` FROM audit_link ORDER BY number DESC LIMIT 1`))
}

func (s *Store) AuditLinks(ctx context.Context, after int64, limit int) ([]store.AuditLink, error) {
	return queryRows(ctx, s.views, sqlread.ScanLink, `SELECT `+sqlread.LinkColumns+` FROM audit_link WHERE number > $1 ORDER BY number LIMIT $2`, after, limit)
}

// AppendAuditLink implements store.Store. It is one statement, so a paused replica
// holds no lock. Of two replicas with the same number, the primary key admits one.
func (s *Store) AppendAuditLink(ctx context.Context, l store.AuditLink, previous []byte) (bool, error) {
	tag, err := s.pool.Exec(ctx, `INSERT INTO audit_link (`+sqlread.LinkColumns+`) SELECT $1::bigint, $2::bigint, $3, $4, $5
		WHERE coalesce((SELECT number = $1::bigint - 1 AND hash = $6 FROM audit_link ORDER BY number DESC LIMIT 1), length($6) = 0)
		AND (EXISTS (SELECT 1 FROM audit WHERE seq = $2) OR $2 = (SELECT through FROM audit_link WHERE number = $1::bigint - 1))
		ON CONFLICT DO NOTHING`, l.Number, l.Through, l.Newest, l.Body, l.Hash, append([]byte{}, previous...))
	return tag.RowsAffected() == 1, translateError(err)
}

func (s *Store) PruneAuditLinks(ctx context.Context, before time.Time, limit int) (int, error) {
	tag, err := s.pool.Exec(ctx, `DELETE FROM audit_link WHERE number = ANY(ARRAY(SELECT number FROM audit_link ORDER BY number LIMIT $2))
		AND newest < $1 AND number < (SELECT max(number) FROM audit_link)
		AND coalesce(through < (SELECT min(seq) FROM audit), true)`, before.Unix(), limit)
	return int(tag.RowsAffected()), translateError(err)
}

func (s *Store) ReadWebhookCursor(ctx context.Context, name string) (store.WebhookCursor, error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	c := store.WebhookCursor{Name: name}
	read := func() error {
		return s.pool.QueryRow(ctx, `SELECT version, through, state, statement_timestamp() FROM webhook_cursor WHERE name = $1`, name).
			Scan(&c.Version, &c.Through, &c.State, &c.Now)
	}
	err := read()
	if errors.Is(err, pgx.ErrNoRows) {
		_, err = s.pool.Exec(ctx, `INSERT INTO webhook_cursor (name, through) SELECT $1, coalesce(max(seq), 0) FROM audit ON CONFLICT DO NOTHING`, name)
		if err == nil {
			err = read()
		}
	}
	c.Now = c.Now.UTC()
	return c, translateError(err)
}

// SwapWebhookCursor implements store.Webhooks. It is one statement, so a paused replica holds no lock.
func (s *Store) SwapWebhookCursor(ctx context.Context, c store.WebhookCursor) (bool, error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	tag, err := s.pool.Exec(ctx, `UPDATE webhook_cursor SET version = version + 1, through = $3, state = $4 WHERE name = $1 AND version = $2
		AND (through = $3 OR EXISTS (SELECT 1 FROM audit WHERE seq = $3 AND at = $5))`, c.Name, c.Version, c.Through, c.State, c.ThroughAt)
	return tag.RowsAffected() == 1, translateError(err)
}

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

func (s *Store) TurnedAway(ctx context.Context, sc scope.Scope, since time.Time, limit int) ([]refusal.Record, error) {
	return queryRows(ctx, s.views, sqlread.ScanRefusal, `SELECT body FROM refusal WHERE scope = $1 AND at >= $2 AND turned_away ORDER BY at DESC, id DESC LIMIT $3`,
		sc.String(), since, limit)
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

func (s *Store) Lease(ctx context.Context, id string) (*lease.Lease, error) {
	return sqlread.FirstOrNil(queryRows(ctx, s.pool, sqlread.ScanLease, `SELECT `+sqlread.LeaseColumns+` FROM lease l WHERE l.id = $1`, id))
}
