package sqlite

import (
	"context"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/authority/store/internal/listsql"
	"github.com/forgeyard/concurrency/authority/store/internal/sqlread"
	"github.com/forgeyard/concurrency/shared/rules/auditaction"
)

const lineColumns = sqlread.AuditColumns + `, seq`

// isDecision is the predicate of the index audit_decisions. SQLite uses a partial index for a query
// that repeats its predicate (https://www.sqlite.org/partialindex.html).
const isDecision = `(substr(actor, 1, 7) = '` + store.OperatorPrefix + `' OR action = '` + auditaction.FreezeOverridden + `'
	OR (action = '` + auditaction.ScopeReopened + `' AND instr(actor, '` + auditaction.ActorOnNode + `') > 0))`

// auditTableFor names the index that has the lines in the order of the list. The file has no
// statistics by which SQLite could choose.
func auditTableFor(f store.AuditFilter) listsql.AuditTable {
	index := `audit_at`
	if f.IsOfOperators() {
		index = `audit_decisions`
	} else if f.BySeq() {
		index = `audit_scope`
	}
	return listsql.AuditTable{Dialect: listDialect(), From: `audit INDEXED BY ` + index, IsDecision: isDecision}
}

func (s *Store) FindAudit(ctx context.Context, f store.AuditFilter, after *store.AuditKey, limit int) ([]store.AuditLine, error) {
	q := auditTableFor(f).Find(lineColumns, f, after, limit)
	return queryRows(ctx, s.read, sqlread.ScanAuditLine, q.Text, q.Args...)
}

func (s *Store) CountAudit(ctx context.Context, f store.AuditFilter, most int) (int, error) {
	return s.queryCount(ctx, auditTableFor(f).Count(f, most))
}
