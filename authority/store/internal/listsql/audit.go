package listsql

import (
	"fmt"

	"github.com/forgeyard/concurrency/authority/store"
)

// AuditTable is the audit log of one database.
type AuditTable struct {
	Dialect
	From       string // the table, with a hint for its index
	IsDecision string // the predicate of the index audit_decisions
}

// Find returns the query for the newest lines of f that follow after.
func (t AuditTable) Find(columns string, f store.AuditFilter, after *store.AuditKey, limit int) Query {
	order := `at DESC, seq DESC`
	if f.BySeq() {
		order = `seq DESC`
	}
	var isOlder condition
	switch {
	case after == nil:
	case f.BySeq():
		isOlder = sqlCondition(`seq < ?`, after.Seq)
	default:
		isOlder = sqlCondition(`at <= ? AND (at < ? OR seq < ?)`, t.Time(after.At), t.Time(after.At), after.Seq)
	}
	tail := fmt.Sprintf(` ORDER BY %s LIMIT %d`, order, limit)
	return t.buildQuery(`SELECT `+columns+` FROM `+t.From, allOf(t.matchesFilter(f), isOlder), tail)
}

// Count returns the query that counts the lines of f, up to most.
func (t AuditTable) Count(f store.AuditFilter, most int) Query {
	return t.buildCountQuery(t.From, t.matchesFilter(f), most)
}

func (t AuditTable) matchesFilter(f store.AuditFilter) condition {
	parts := []condition{
		onlyIf(f.IsOfOperators(), sqlCondition(t.IsDecision)),
		onlyIf(f.By == store.Nodes, sqlCondition(`NOT `+t.IsDecision)),
		onlyIf(!f.Since.IsZero(), sqlCondition(`at >= ?`, t.Time(f.Since))),
		onlyIf(!f.Until.IsZero(), sqlCondition(`at < ?`, t.Time(f.Until))),
		equalIfSet(`actor`, f.Actor),
		equalIfSet(`node`, f.Node),
		onlyIf(len(f.Actions) > 0, t.inList(`action`, f.Actions)),
		onlyIf(f.Text != "", t.matchesText(f.Text, `scope`, `node`, `actor`)),
	}
	if f.On != nil {
		parts = append(parts, sqlCondition(`scope = ?`, *f.On))
	}
	for _, patterns := range f.Within {
		parts = append(parts, sqlCondition(`scope <> ''`), t.matchesAnyPattern(patterns))
	}
	return allOf(parts...)
}

// matchesAnyPattern selects a line with a space in its scope only for a pattern of whole tenants.
func (t AuditTable) matchesAnyPattern(patterns []string) condition {
	match := fmt.Sprintf(t.Match, `scope`)
	hasNoSpace := sqlCondition(`NOT (`+match+`)`, t.Pattern("* *"))
	var matches []condition
	for _, p := range patterns {
		matches = append(matches, allOf(sqlCondition(match, t.Pattern(p)), onlyIf(!store.WholeTenants(p), hasNoSpace)))
	}
	return anyOf(matches...)
}
