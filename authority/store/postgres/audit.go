package postgres

import (
	"context"
	"fmt"
	"strings"
	"sync"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/authority/store/internal/listsql"
	"github.com/forgeyard/concurrency/authority/store/internal/sqlread"
	"github.com/forgeyard/concurrency/shared/rules/auditaction"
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
const isDecision = `(starts_with(actor, '` + store.OperatorPrefix + `') OR action = '` + auditaction.FreezeOverridden + `'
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
	if f.IsOfOperators() {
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
		condition, args := listDialect().MatchesText(f.Text, `scope`, `node`, `actor`)
		for _, arg := range args {
			condition = strings.Replace(condition, "?", q.addArg(arg), 1)
		}
		q.addCondition(condition)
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
