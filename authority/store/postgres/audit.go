package postgres

import (
	"context"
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

func auditTable() listsql.AuditTable {
	return listsql.AuditTable{Dialect: listDialect(), From: `audit`, IsDecision: isDecision}
}

func (s *Store) FindAudit(ctx context.Context, f store.AuditFilter, after *store.AuditKey, limit int) ([]store.AuditLine, error) {
	q := auditTable().Find(lineColumns(), f, after, limit)
	return queryRows(ctx, s.views, sqlread.ScanAuditLine, q.Text, q.Args...)
}

func (s *Store) CountAudit(ctx context.Context, f store.AuditFilter, most int) (int, error) {
	return s.queryCount(ctx, auditTable().Count(f, most))
}
