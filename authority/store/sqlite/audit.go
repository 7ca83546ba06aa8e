package sqlite

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"math"
	"strings"
	"time"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/authority/store/internal/sqlread"
	"github.com/forgeyard/concurrency/internal/auditaction"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/refusal"
	"github.com/forgeyard/concurrency/shared/scope"
)

const lineColumns = sqlread.AuditColumns + `, seq`

// isDecision is the predicate of the index audit_decisions. SQLite uses a partial index for a query
// that repeats its predicate (https://www.sqlite.org/partialindex.html).
const isDecision = `(substr(actor, 1, 7) = '` + store.PersonPrefix + `' OR action = '` + auditaction.FreezeOverridden + `'
	OR (action = '` + auditaction.ScopeReopened + `' AND instr(actor, '` + auditaction.ActorOnNode + `') > 0))`

// auditSearch is the end of a query from its FROM on, with its arguments.
type auditSearch struct {
	from string
	args []any
}

func (q *auditSearch) addCondition(condition string, args ...any) {
	q.from, q.args = q.from+` AND `+condition, append(q.args, args...)
}

// newAuditSearch names the index that has the lines in the order of the list. The file has no
// statistics by which SQLite could choose.
func newAuditSearch(f store.AuditFilter) *auditSearch {
	q := &auditSearch{from: ` FROM audit INDEXED BY audit_at WHERE true`}
	if f.OfPeople() {
		q.from = ` FROM audit INDEXED BY audit_decisions WHERE ` + isDecision
	} else if f.BySeq() {
		q.from = ` FROM audit INDEXED BY audit_scope WHERE true`
	}
	if f.On != nil {
		q.addCondition(`scope = ?`, *f.On)
	}
	for _, patterns := range f.Within {
		q.addScopePatterns(patterns)
	}
	if !f.Since.IsZero() {
		q.addCondition(`at >= ?`, toMicros(f.Since))
	}
	if !f.Until.IsZero() {
		q.addCondition(`at < ?`, toMicros(f.Until))
	}
	if f.By == store.Nodes {
		q.addCondition(`NOT ` + isDecision)
	}
	if f.Actor != "" {
		q.addCondition(`actor = ?`, f.Actor)
	}
	if len(f.Actions) > 0 {
		q.addCondition(`action IN (SELECT value FROM json_each(?))`, toJSON(f.Actions))
	}
	if f.Node != "" {
		q.addCondition(`node = ?`, f.Node)
	}
	if text := strings.ToLower(f.Text); text != "" {
		q.addCondition(`(instr(lower(scope), ?) OR instr(lower(node), ?) OR instr(lower(actor), ?))`, text, text, text)
	}
	return q
}

func (q *auditSearch) addScopePatterns(patterns []string) {
	glob := strings.NewReplacer(`[`, `[[]`, `?`, `[?]`)
	either, args := `false`, []any{}
	for _, pattern := range patterns {
		either, args = either+` OR scope GLOB ?`, append(args, glob.Replace(pattern))
		if !store.WholeTenants(pattern) {
			either += ` AND instr(scope, ' ') = 0`
		}
	}
	q.addCondition(`scope <> '' AND (`+either+`)`, args...)
}

func buildAuditQuery(f store.AuditFilter, after *store.AuditKey, limit int) (string, []any) {
	q, order := newAuditSearch(f), `at DESC, seq DESC`
	if f.BySeq() {
		order = `seq DESC`
	}
	switch {
	case after == nil:
	case f.BySeq():
		q.addCondition(`seq < ?`, after.Seq)
	default:
		q.addCondition(`at <= ? AND (at < ? OR seq < ?)`, toMicros(after.At), toMicros(after.At), after.Seq)
	}
	return fmt.Sprintf(`SELECT %s%s ORDER BY %s LIMIT %d`, lineColumns, q.from, order, limit), q.args
}

func (s *Store) FindAudit(ctx context.Context, f store.AuditFilter, after *store.AuditKey, limit int) ([]store.AuditLine, error) {
	query, args := buildAuditQuery(f, after, limit)
	return queryRows(ctx, s.read, sqlread.ScanAuditLine, query, args...)
}

func (s *Store) CountAudit(ctx context.Context, f store.AuditFilter, most int) (int, error) {
	q := newAuditSearch(f)
	var n int
	err := s.read.QueryRowContext(ctx, fmt.Sprintf(`SELECT count(*) FROM (SELECT 1%s LIMIT %d)`, q.from, most), q.args...).Scan(&n)
	return n, translateError(err)
}

func (s *Store) AuditLines(ctx context.Context, after, through int64, limit int) ([]store.AuditLine, error) {
	return queryRows(ctx, s.read, sqlread.ScanAuditLine, `SELECT `+lineColumns+` FROM audit WHERE seq > ? AND seq <= ? ORDER BY seq LIMIT ?`, after, through, limit)
}

// SettledAudit implements store.Store. The one writer commits its numbers in order.
func (s *Store) SettledAudit(ctx context.Context, after int64, limit int) ([]store.AuditLine, error) {
	return s.AuditLines(ctx, after, math.MaxInt64, limit)
}

func (s *Store) AuditHead(ctx context.Context) (store.AuditLink, error) {
	return sqlread.FirstOrZero(queryRows(ctx, s.read, sqlread.ScanLink, `SELECT `+sqlread.LinkColumns+` FROM audit_link ORDER BY number DESC LIMIT 1`))
}

func (s *Store) AuditLinks(ctx context.Context, after int64, limit int) ([]store.AuditLink, error) {
	return queryRows(ctx, s.read, sqlread.ScanLink, `SELECT `+sqlread.LinkColumns+` FROM audit_link WHERE number > ? ORDER BY number LIMIT ?`, after, limit)
}

func (s *Store) AppendAuditLink(ctx context.Context, l store.AuditLink, previous []byte) (bool, error) {
	n, err := s.execWrite(ctx, `INSERT INTO audit_link (`+sqlread.LinkColumns+`) SELECT ?1, ?2, ?3, ?4, ?5
		WHERE coalesce((SELECT number = ?1 - 1 AND hash = coalesce(?6, x'') FROM audit_link ORDER BY number DESC LIMIT 1), ?7)
		AND (EXISTS (SELECT 1 FROM audit WHERE seq = ?2) OR ?2 = (SELECT through FROM audit_link WHERE number = ?1 - 1))`,
		l.Number, l.Through, l.Newest, l.Body, l.Hash, previous, len(previous) == 0)
	return n == 1, err
}

func (s *Store) PruneAuditLinks(ctx context.Context, before time.Time, limit int) (int, error) {
	return s.execWrite(ctx, `DELETE FROM audit_link WHERE number IN (SELECT number FROM audit_link ORDER BY number LIMIT ?2)
		AND newest < ?1 AND number < (SELECT max(number) FROM audit_link)
		AND coalesce(through < (SELECT min(seq) FROM audit), true)`, before.Unix(), limit)
}

// execWrite runs one statement as a transaction, and returns how many rows it has changed.
func (s *Store) execWrite(ctx context.Context, query string, args ...any) (int, error) {
	var n int64
	err := s.inWriteTx(ctx, func(ctx context.Context, tx writeTx) error {
		done, err := tx.ExecContext(ctx, query, args...)
		if err == nil {
			n, err = done.RowsAffected()
		}
		return translateError(err)
	})
	if err != nil {
		return 0, err
	}
	return int(n), nil
}

func (s *Store) ReadWebhookCursor(ctx context.Context, name string) (store.WebhookCursor, error) {
	c := store.WebhookCursor{Name: name, Now: s.now()}
	read := func() error {
		return s.read.QueryRowContext(ctx, `SELECT version, through, state FROM webhook_cursor WHERE name = ?`, name).Scan(&c.Version, &c.Through, &c.State)
	}
	if err := read(); !errors.Is(err, sql.ErrNoRows) {
		return c, translateError(err)
	}
	if _, err := s.execWrite(ctx, `INSERT OR IGNORE INTO webhook_cursor (name, through) SELECT ?, coalesce(max(seq), 0) FROM audit`, name); err != nil {
		return c, err
	}
	err := read()
	return c, translateError(err)
}

func (s *Store) SwapWebhookCursor(ctx context.Context, c store.WebhookCursor) (bool, error) {
	n, err := s.execWrite(ctx, `UPDATE webhook_cursor SET version = version + 1, through = ?3, state = ?4 WHERE name = ?1 AND version = ?2
		AND (through = ?3 OR EXISTS (SELECT 1 FROM audit WHERE seq = ?3 AND at = ?5))`, c.Name, c.Version, c.Through, c.State, toMicros(c.ThroughAt))
	return n == 1, err
}

const (
	insertRefusal = `INSERT INTO refusal (id, scope, node, at, reason, turned_away, body) VALUES (?, ?, ?, ?, ?, ?, ?) ON CONFLICT DO NOTHING`
	countRefusal  = `INSERT INTO refusal_count (scope, minute, reason, at, requests) VALUES (?, ?, ?, ?, 1)
		ON CONFLICT DO UPDATE SET at = max(at, excluded.at), requests = requests + 1`
	trimRefusals = `DELETE FROM refusal WHERE rowid IN (SELECT rowid FROM refusal WHERE scope = ? AND node = ? ORDER BY at DESC, id DESC LIMIT -1 OFFSET ?)`
)

// PutRefusals implements store.Store. It encodes the records before it takes the one writer.
func (s *Store) PutRefusals(ctx context.Context, records []refusal.Record) error {
	bodies, sources := make([]string, len(records)), map[[2]string]bool{}
	for i, r := range records {
		bodies[i], sources[[2]string{r.Scope.String(), r.Job.Node}] = r.Encode(), true
	}
	return s.inWriteTx(ctx, func(ctx context.Context, tx writeTx) error {
		for i, r := range records {
			if err := putRefusal(ctx, tx, r, bodies[i]); err != nil {
				return translateError(err)
			}
		}
		for source := range sources {
			if _, err := tx.ExecContext(ctx, trimRefusals, source[0], source[1], store.RefusalsOfNode); err != nil {
				return translateError(err)
			}
		}
		return nil
	})
}

func putRefusal(ctx context.Context, tx writeTx, r refusal.Record, body string) error {
	done, err := tx.ExecContext(ctx, insertRefusal, r.ID(), r.Scope.String(), r.Job.Node, toMicros(r.At), string(r.Reason), r.TurnedAway(), body)
	if err != nil {
		return err
	}
	if n, err := done.RowsAffected(); err != nil || n == 0 || !r.TurnedAway() {
		return err
	}
	_, err = tx.ExecContext(ctx, countRefusal, r.Scope.String(), toMicros(r.At.Truncate(time.Minute)), string(r.Reason), toMicros(r.At))
	return err
}

func (s *Store) Refusal(ctx context.Context, id string) (*refusal.Record, error) {
	return sqlread.FirstOrNil(queryRows(ctx, s.read, sqlread.ScanRefusal, `SELECT body FROM refusal WHERE id = ?`, id))
}

func (s *Store) TurnedAway(ctx context.Context, sc scope.Scope, since time.Time, limit int) ([]refusal.Record, error) {
	return queryRows(ctx, s.read, sqlread.ScanRefusal, `SELECT body FROM refusal INDEXED BY refusal_of_node WHERE scope = ? AND at >= ? AND turned_away
		ORDER BY at DESC, id DESC LIMIT ?`, sc.String(), toMicros(since), limit)
}

func (s *Store) CountTurnedAway(ctx context.Context, since map[scope.Scope]time.Time) (map[scope.Scope]int, error) {
	out := map[scope.Scope]int{}
	err := inSnapshot(ctx, s.read, func(tx *sql.Tx) error {
		count, err := tx.PrepareContext(ctx, `SELECT coalesce(sum(requests), 0) FROM refusal_count WHERE scope = ? AND minute >= ? AND +at >= ?`)
		if err != nil {
			return translateError(err)
		}
		defer count.Close()
		for sc, at := range since {
			var n int
			if err := count.QueryRowContext(ctx, sc.String(), toMicros(at.Truncate(time.Minute)), toMicros(at)).Scan(&n); err != nil {
				return translateError(err)
			}
			if n > 0 {
				out[sc] = n
			}
		}
		return nil
	})
	return out, err
}

// PruneRefusals implements store.Store. It finds the last time to delete without the one writer.
func (s *Store) PruneRefusals(ctx context.Context, before time.Time, keep, limit int) (bool, error) {
	more := false
	for _, table := range []string{`refusal`, `refusal_count`} {
		var surplus int64
		err := s.read.QueryRowContext(ctx, `SELECT coalesce((SELECT at FROM `+table+` ORDER BY at DESC LIMIT 1 OFFSET ?), 0)`, keep).Scan(&surplus)
		if err != nil {
			return false, translateError(err)
		}
		n, err := s.execWrite(ctx, `DELETE FROM `+table+` WHERE rowid IN (SELECT rowid FROM `+table+` WHERE at <= ? ORDER BY at LIMIT ?)`,
			max(toMicros(before)-1, surplus), limit)
		if err != nil {
			return false, err
		}
		more = more || n == limit
	}
	return more, nil
}

func (s *Store) Lease(ctx context.Context, id string) (*lease.Lease, error) {
	return sqlread.FirstOrNil(queryRows(ctx, s.read, sqlread.ScanLease, `SELECT `+sqlread.LeaseColumns+` FROM lease l WHERE l.id = ?`, id))
}
