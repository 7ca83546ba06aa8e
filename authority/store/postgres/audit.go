package postgres

import (
	"context"
	"fmt"
	"strings"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/authority/store/internal/sqlread"
)

// lineColumns bounds the time: a row that was changed to 'infinity' must still be readable.
const lineColumns = `seq, LEAST(GREATEST(at, '0001-01-02'), '9999-12-30') AS bounded, actor, action, scope, lease, node, epoch, reason`

// byPerson is the predicate of the index audit_people.
const byPerson = `(starts_with(actor, '` + store.PersonPrefix + `') OR action = '` + store.FreezeOverridden + `')`

// auditSearch is the condition of a query, with its arguments.
type auditSearch struct {
	where string
	args  []any
}

// arg adds an argument and returns its placeholder.
func (q *auditSearch) arg(v any) string {
	q.args = append(q.args, v)
	return fmt.Sprintf("$%d", len(q.args))
}

func (q *auditSearch) and(condition string) { q.where += ` AND ` + condition }

func searchAudit(f store.AuditFilter) *auditSearch {
	q := &auditSearch{where: `true`}
	if f.On != nil {
		q.and(`scope = ` + q.arg(*f.On))
	}
	for _, patterns := range f.Within {
		q.within(patterns)
	}
	if !f.Since.IsZero() {
		q.and(`at >= ` + q.arg(f.Since))
	}
	if !f.Until.IsZero() {
		q.and(`at < ` + q.arg(f.Until))
	}
	if f.OfPeople() {
		q.and(byPerson)
	}
	if f.By == store.Nodes {
		q.and(`NOT ` + byPerson)
	}
	if f.Actor != "" {
		q.and(`actor = ` + q.arg(f.Actor))
	}
	if len(f.Actions) > 0 {
		q.and(`action = ANY(` + q.arg(f.Actions) + `::text[])`)
	}
	if f.Node != "" {
		q.and(`node = ` + q.arg(f.Node))
	}
	if f.Text != "" {
		q.and(fmt.Sprintf(`(strpos(lower(scope), %[1]s) > 0 OR strpos(lower(node), %[1]s) > 0 OR strpos(lower(actor), %[1]s) > 0)`, q.arg(strings.ToLower(f.Text))))
	}
	return q
}

func (q *auditSearch) within(patterns []string) {
	like := strings.NewReplacer(`\`, `\\`, `%`, `\%`, `_`, `\_`, `*`, `%`)
	either := `false`
	for _, pattern := range patterns {
		either += ` OR scope LIKE ` + q.arg(like.Replace(pattern))
		if !store.WholeTenants(pattern) {
			either += ` AND strpos(scope, ' ') = 0`
		}
	}
	q.and(`scope <> '' AND (` + either + `)`)
}

// FindAudit implements store.Store.
func (s *Store) FindAudit(ctx context.Context, f store.AuditFilter, after *store.AuditKey, limit int) ([]store.AuditLine, error) {
	q, order := searchAudit(f), `at DESC, seq DESC`
	if f.BySeq() {
		order = `seq DESC`
	}
	switch {
	case after == nil:
	case f.BySeq():
		q.and(`seq < ` + q.arg(after.Seq))
	default:
		q.and(fmt.Sprintf(`at <= %[1]s AND (at < %[1]s OR seq < %s)`, q.arg(after.At), q.arg(after.Seq)))
	}
	return queryRows(ctx, s.pool, sqlread.ScanAuditLine, fmt.Sprintf(`SELECT %s FROM audit WHERE %s ORDER BY %s LIMIT %d`, lineColumns, q.where, order, limit), q.args...)
}

// CountAudit implements store.Store.
func (s *Store) CountAudit(ctx context.Context, f store.AuditFilter, most int) (int, error) {
	q := searchAudit(f)
	var n int
	err := s.pool.QueryRow(ctx, fmt.Sprintf(`SELECT count(*) FROM (SELECT 1 FROM audit WHERE %s LIMIT %d) a`, q.where, most), q.args...).Scan(&n)
	return n, translate(err)
}
