package postgres

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
)

// statements write the rows that most transactions change. They call one function of the migration
// 00022_revisions.sql for each table, with one row for each key (FC-96).
type statements struct {
	write string // under the locks of a load
	// proved is a whole transaction. It writes only if prove has found everything as it was cached, and
	// otherwise returns no row.
	proved string
	// provedAbsent is proved with prove_absent, for new scopes and lineages.
	provedAbsent string
}

func newStatements() statements {
	put, arguments := formatCalls(1, sqlFunction{"put_scopes", 10}, // first, because it tells the triggers that it has raised the revisions
		sqlFunction{"put_sessions", 18}, sqlFunction{"put_leases", 33}, sqlFunction{"put_waiters", 17}, sqlFunction{"add_audit", 8})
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
	queueReservationWrites(p, c.Promises)
	queueKeyWrites(p, b.Keys, c.Keys)
}

// writeArgs returns the arguments of statements.write.
func writeArgs(l store.Loaded, c store.Changes) []any {
	return slices.Concat(scopeRecordArrays(changedScopeRecords(l, c)), sessionArrays(l, c.Sessions), leaseArrays(c.Leases), waiterArrays(l, c.Waiters), auditArrays(c.Audit))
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
		for _, a := range c.Waiters[i].Asks {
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

func scopeRecordArrays(recs []lease.Record) []any {
	return []any{
		columnArray(recs, func(r lease.Record) []byte { return scopeKey(r.Scope) }),
		columnArray(recs, func(r lease.Record) string { return r.Scope.String() }),
		columnArray(recs, func(r lease.Record) int64 { return int64(r.Epoch) }),
		columnArray(recs, func(r lease.Record) string { return string(r.State) }),
		columnArray(recs, func(r lease.Record) string { return r.Reason }),
		columnArray(recs, func(r lease.Record) bool { return r.Forgotten }),
		columnArray(recs, func(r lease.Record) int64 { return int64(r.Ordinal) }),
		columnArray(recs, func(r lease.Record) int32 { return int32(r.Queued) }),
		columnArray(recs, func(r lease.Record) *time.Time { return timeOrNull(r.DueAt) }),
		columnArray(recs, func(r lease.Record) *time.Time { return timeOrNull(r.ForgottenAt) }),
	}
}

func sessionArrays(l store.Loaded, changed []lease.Session) []any {
	ss := orderEndedFirst(changed, func(s *lease.Session) bool { return s.End != lease.SessionOpen })
	ids := columnArray(ss, func(s *lease.Session) string { return s.ID })
	return []any{
		ids,
		columnArray(ss, func(s *lease.Session) string { return s.Node }),
		columnArray(ss, func(s *lease.Session) string { return arrayLiteral(s.Tenants, quoteArrayElement) }),
		columnArray(ss, func(s *lease.Session) string { return s.Nonce }),
		columnArray(ss, func(s *lease.Session) string { return s.BootID }),
		columnArray(ss, func(s *lease.Session) int64 { return int64(s.LockFile.Device) }),
		columnArray(ss, func(s *lease.Session) int64 { return int64(s.LockFile.Inode) }),
		columnArray(ss, func(s *lease.Session) time.Duration { return s.TTL }),
		columnArray(ss, func(s *lease.Session) time.Time { return s.Registered }),
		columnArray(ss, func(s *lease.Session) time.Time { return s.ExpiresAt }),
		columnArray(ss, func(s *lease.Session) int64 { return int64(s.SetVersion) }),
		columnArray(ss, func(s *lease.Session) int32 { return int32(s.Applied.Generation) }),
		columnArray(ss, func(s *lease.Session) int64 { return int64(s.Applied.Version) }),
		columnArray(ss, func(s *lease.Session) *time.Time { return timeOrNull(s.EndedAt) }),
		columnArray(ss, func(s *lease.Session) string { return string(s.End) }),
		columnArray(ss, func(s *lease.Session) time.Duration { return s.LockDelay }),
		idsNotLoaded(ids, l.Sessions),
		columnArray(ss, func(s *lease.Session) time.Duration { return s.Grace }),
	}
}

func leaseArrays(changed []lease.Lease) []any {
	ls := orderEndedFirst(changed, func(l *lease.Lease) bool { return l.State == lease.Ended })
	return []any{
		columnArray(ls, func(l *lease.Lease) string { return l.ID }),
		columnArray(ls, func(l *lease.Lease) []byte { return scopeKey(l.Scope) }),
		columnArray(ls, func(l *lease.Lease) string { return l.Scope.String() }),
		columnArray(ls, func(l *lease.Lease) string { return arrayLiteral(l.Slots, strconv.Itoa) }),
		columnArray(ls, func(l *lease.Lease) bool { return l.Exclusive }),
		columnArray(ls, func(l *lease.Lease) string { return string(store.EncodeHolder(l.Holder).Kind) }),
		columnArray(ls, func(l *lease.Lease) string { return store.EncodeHolder(l.Holder).ID }),
		columnArray(ls, func(l *lease.Lease) string { return l.Session }),
		columnArray(ls, func(l *lease.Lease) string { return l.Node }),
		columnArray(ls, func(l *lease.Lease) int64 { return int64(l.Epoch) }),
		columnArray(ls, func(l *lease.Lease) string { return string(l.Purpose) }),
		columnArray(ls, func(l *lease.Lease) string { return string(l.State) }),
		columnArray(ls, func(l *lease.Lease) time.Time { return l.AcquiredAt }),
		columnArray(ls, func(l *lease.Lease) time.Time { return l.ClaimBy }),
		columnArray(ls, func(l *lease.Lease) *time.Time { return timeOrNull(l.MaxUntil) }),
		columnArray(ls, func(l *lease.Lease) *time.Time { return timeOrNull(l.DrainUntil) }),
		columnArray(ls, func(l *lease.Lease) int32 { return int32(l.DrainVersion.Generation) }),
		columnArray(ls, func(l *lease.Lease) int64 { return int64(l.DrainVersion.Version) }),
		columnArray(ls, func(l *lease.Lease) *time.Time { return timeOrNull(l.EndedAt) }),
		columnArray(ls, func(l *lease.Lease) string { return string(l.EndReason) }),
		columnArray(ls, func(l *lease.Lease) string { return l.EndedBy }),
		columnArray(ls, func(l *lease.Lease) string { return l.EndDetail }),
		columnArray(ls, func(l *lease.Lease) int32 { return int32(l.Unknown) }),
		columnArray(ls, func(l *lease.Lease) bool { return l.Unsettled }),
		columnArray(ls, func(l *lease.Lease) bool { return l.Accounted }),
		columnArray(ls, func(l *lease.Lease) bool { return l.Confirm }),
		columnArray(ls, func(l *lease.Lease) string { return l.Lineage }),
		columnArray(ls, func(l *lease.Lease) int64 { return int64(l.Ordinal) }),
		columnArray(ls, func(l *lease.Lease) bool { return l.Supersedable }),
		columnArray(ls, func(l *lease.Lease) string { return l.SupersededBy }),
		columnArray(ls, func(l *lease.Lease) *time.Time { return timeOrNull(l.SupersedeUntil) }),
		columnArray(ls, func(l *lease.Lease) string { return l.Origin.Link }),
		columnArray(ls, func(l *lease.Lease) string { return l.Origin.By }),
	}
}

// arrayLiteral writes {0,1}: an array of arrays would be flattened by unnest.
func arrayLiteral[T any](values []T, text func(T) string) string {
	return "{" + strings.Join(columnArray(values, text), ",") + "}"
}

// quoteArrayElement is an element of an array literal (PostgreSQL manual, 8.15.6).
func quoteArrayElement(text string) string {
	return `"` + strings.ReplaceAll(strings.ReplaceAll(text, `\`, `\\`), `"`, `\"`) + `"`
}

func auditArrays(as []lease.Audit) []any {
	return []any{
		columnArray(as, func(a lease.Audit) time.Time { return a.At }),
		columnArray(as, func(a lease.Audit) string { return a.Actor }),
		columnArray(as, func(a lease.Audit) string { return a.Action }),
		columnArray(as, func(a lease.Audit) string { return a.Scope }),
		columnArray(as, func(a lease.Audit) string { return a.Lease }),
		columnArray(as, func(a lease.Audit) string { return a.Node }),
		columnArray(as, func(a lease.Audit) int64 { return int64(a.Epoch) }),
		columnArray(as, func(a lease.Audit) string { return a.Reason }),
	}
}

func queueResultWrites(p *pgx.Batch, cmds []store.Command, results map[int][]byte) {
	if len(results) == 0 {
		return
	}
	var principals, ids []string
	var bodies [][]byte
	for i, body := range results {
		principals, ids, bodies = append(principals, cmds[i].Principal), append(ids, cmds[i].ID), append(bodies, body)
	}
	p.Queue(`UPDATE command c SET result = t.result FROM unnest($1::text[], $2::text[], $3::bytea[]) AS t(principal, id, result)
		WHERE c.principal = t.principal AND c.id = t.id`, principals, ids, bodies)
}
