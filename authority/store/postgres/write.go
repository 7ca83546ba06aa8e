package postgres

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/authority/store/internal/sqlread"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
)

// statements write the rows that most transactions change. They call one function of the migrations
// for each table, with one row for each key (FC-96).
type statements struct {
	write string // under the locks of a load
	// proved is a whole transaction. It writes only if prove has found everything as it was cached, and
	// otherwise returns no row.
	proved string
	// provedAbsent is proved with prove_absent, for new scopes and lineages.
	provedAbsent string
}

func newStatements() statements {
	put, arguments := formatCalls(1,
		sqlFunction{"put_scopes", len(sqlread.Scopes().Columns)}, // first, because it tells the triggers that it has raised the revisions
		sqlFunction{"put_sessions", len(sqlread.Sessions().Columns) + 1},
		sqlFunction{"put_leases", len(sqlread.Leases().Columns)},
		sqlFunction{"put_waiters", 17},
		sqlFunction{"add_audit", len(sqlread.Audit().Columns)})
	writeIf := func(proof sqlFunction) string {
		prove, proving := formatCalls(arguments+1, proof)
		return fmt.Sprintf(`SELECT commits, %s FROM prove_domains(%s, $%d) AS commits WHERE commits > 0`, put, prove, arguments+proving+1)
	}
	return statements{write: `SELECT ` + put, proved: writeIf(sqlFunction{"prove", 27}), provedAbsent: writeIf(sqlFunction{"prove_absent", 30})}
}

type sqlFunction struct {
	name      string
	arguments int
}

// formatCalls returns the text of calls whose arguments are numbered from first, and how many they have.
func formatCalls(first int, all ...sqlFunction) (text string, arguments int) {
	texts := make([]string, len(all))
	for i, f := range all {
		numbers := make([]string, f.arguments)
		for j := range numbers {
			numbers[j] = "$" + strconv.Itoa(first+arguments+j)
		}
		texts[i], arguments = fmt.Sprintf("%s(%s)", f.name, strings.Join(numbers, ", ")), arguments+f.arguments
	}
	return strings.Join(texts, ", "), arguments
}

// queueWrites adds everything that a transaction writes under its locks.
func (s *Store) queueWrites(p *pgx.Batch, b store.Batch, l store.Loaded, c store.Changes) {
	p.Queue(s.sql.write, writeArgs(l, c)...)
	queueResultWrites(p, b.Commands, c.Results)
	queueEvidenceWrites(p, c.Evidence)
	queueReservationWrites(p, c.Reservations)
	queueKeyWrites(p, b.Keys, c.Keys)
}

// writeArgs returns the arguments of statements.write.
func writeArgs(l store.Loaded, c store.Changes) []any {
	return slices.Concat(
		scopeWriter().buildArrays(changedScopeRecords(l, c)),
		sessionArrays(l, c.Sessions),
		leaseArrays(c.Leases),
		waiterArrays(l, c.Waiters),
		auditWriter().buildArrays(c.Audit),
	)
}

// changedScopeRecords returns the record of each scope that has changed, or whose leases or queue have.
func changedScopeRecords(l store.Loaded, c store.Changes) []lease.Record {
	out, seen := slices.Clone(c.Scopes), make(map[scope.Scope]bool, len(l.Scopes))
	for _, r := range out {
		seen[r.Scope] = true
	}
	add := func(s scope.Scope) {
		if seen[s] {
			return
		}
		r, locked := l.Scopes[s.ID()]
		if !locked {
			panic("postgres: " + s.String() + " would change without its lock") // no replica would notice
		}
		seen[s], out = true, append(out, r)
	}
	for i := range c.Leases {
		add(c.Leases[i].Scope)
	}
	for i := range c.Waiters {
		for _, a := range c.Waiters[i].ScopeRequests {
			add(a.Scope)
		}
	}
	return out
}

// columnArray makes the array of one column. Without rows it is NULL.
func columnArray[R, V any](rows []R, value func(R) V) []V {
	if len(rows) == 0 {
		return nil
	}
	out := make([]V, len(rows))
	for i, r := range rows {
		out[i] = value(r)
	}
	return out
}

// orderEndedFirst returns the rows in an order that no unique index refuses.
func orderEndedFirst[R any](rows []R, ended func(*R) bool) []*R {
	out := make([]*R, 0, len(rows))
	for _, wanted := range []bool{true, false} {
		for i := range rows {
			if ended(&rows[i]) == wanted {
				out = append(out, &rows[i])
			}
		}
	}
	return out
}

// idsNotLoaded returns the ids that were not loaded. It is never NULL.
func idsNotLoaded[V any](ids []string, loaded map[string]V) []string {
	out := []string{}
	for _, id := range ids {
		if _, ok := loaded[id]; !ok {
			out = append(out, id)
		}
	}
	return out
}

func scopeKey(s scope.Scope) []byte { id := s.ID(); return id[:] }

// newSessionsArgument is the index of the argument of put_sessions that has the ids of the new sessions.
// The columns that were added later follow it.
const newSessionsArgument = 16

func sessionArrays(l store.Loaded, changed []lease.Session) []any {
	ordered := orderEndedFirst(changed, func(s *lease.Session) bool { return s.End != lease.SessionOpen })
	ids := columnArray(ordered, func(s *lease.Session) string { return s.ID })
	return slices.Insert(sessionWriter().buildArraysOfPointers(ordered), newSessionsArgument, any(idsNotLoaded(ids, l.Sessions)))
}

func leaseArrays(changed []lease.Lease) []any {
	return leaseWriter().buildArraysOfPointers(orderEndedFirst(changed, func(l *lease.Lease) bool { return l.State == lease.Ended }))
}

func queueResultWrites(p *pgx.Batch, cmds []store.Command, results map[int][]byte) {
	if len(results) == 0 {
		return
	}
	var principals, ids []string
	var bodies [][]byte
	for i, body := range results {
		principals = append(principals, cmds[i].Principal)
		ids = append(ids, cmds[i].ID)
		bodies = append(bodies, body)
	}
	p.Queue(`UPDATE command c SET result = t.result FROM unnest($1::text[], $2::text[], $3::bytea[]) AS t(principal, id, result)
		WHERE c.principal = t.principal AND c.id = t.id`, principals, ids, bodies)
}
