package sqlite

import (
	"context"
	"fmt"
	"strings"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/authority/store/internal/sqlread"
	"github.com/forgeyard/concurrency/shared/rules/auditaction"
)

const lineColumns = sqlread.AuditColumns + `, seq`

// isDecision is the predicate of the index audit_decisions. SQLite uses a partial index for a query
// that repeats its predicate (https://www.sqlite.org/partialindex.html).
const isDecision = `(substr(actor, 1, 7) = '` + store.OperatorPrefix + `' OR action = '` + auditaction.FreezeOverridden + `'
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
	if f.IsOfOperators() {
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
	if f.Text != "" {
		condition, args := listDialect().MatchesText(f.Text, `scope`, `node`, `actor`)
		q.addCondition(condition, args...)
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
