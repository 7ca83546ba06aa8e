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
	// proved is a whole transaction. It writes only if prove has found everything as it was
	// remembered, and otherwise returns no row.
	proved string
}

func newStatements() statements {
	put, arguments := calls(1, function{"put_scopes", 10}, // first, because it tells the triggers that it has raised the revisions
		function{"put_sessions", 17}, function{"put_leases", 33}, function{"put_waiters", 17}, function{"add_audit", 8})
	prove, proving := calls(arguments+1, function{"prove", 27})
	prove = fmt.Sprintf("prove_domains(%s, $%d)", prove, arguments+proving+1)
	return statements{write: `SELECT ` + put, proved: `SELECT commits, ` + put + ` FROM ` + prove + ` AS commits WHERE commits > 0`}
}

// function is one in the database.
type function struct {
	name      string
	arguments int
}

// calls returns the text of calls whose arguments are numbered from first, and how many they have.
func calls(first int, all ...function) (text string, arguments int) {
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
	p.Queue(s.sql.write, rowArrays(l, c)...)
	queueResults(p, b.Commands, c.Results)
	queueEvidence(p, c.Evidence)
	queuePromiseWrites(p, c.Promises)
	queueKeyWrites(p, b.Keys, c.Keys)
}

// rowArrays returns the arguments of statements.write.
func rowArrays(l store.Loaded, c store.Changes) []any {
	return slices.Concat(scopeColumns(revised(l, c)), sessionArrays(l, c.Sessions), leaseArrays(c.Leases), waiterArrays(l, c.Waiters), auditArrays(c.Audit))
}

// revised returns the record of each scope that has changed, or whose leases or queue have.
func revised(l store.Loaded, c store.Changes) []lease.Record {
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

// column makes the array of one column. Without rows it is NULL.
func column[R, V any](rows []R, value func(R) V) []V {
	if len(rows) == 0 {
		return nil
	}
	out := make([]V, len(rows))
	for i, r := range rows {
		out[i] = value(r)
	}
	return out
}

// endedFirst returns the rows in an order that no unique index refuses.
func endedFirst[R any](rows []R, ended func(*R) bool) []*R {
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

// absent returns the ids that were not loaded. It is never NULL.
func absent[V any](ids []string, loaded map[string]V) []string {
	out := []string{}
	for _, id := range ids {
		if _, ok := loaded[id]; !ok {
			out = append(out, id)
		}
	}
	return out
}

func scopeKey(s scope.Scope) []byte { id := s.ID(); return id[:] }

func scopeColumns(recs []lease.Record) []any {
	return []any{
		column(recs, func(r lease.Record) []byte { return scopeKey(r.Scope) }),
		column(recs, func(r lease.Record) string { return r.Scope.String() }),
		column(recs, func(r lease.Record) int64 { return int64(r.Epoch) }),
		column(recs, func(r lease.Record) string { return string(r.State) }),
		column(recs, func(r lease.Record) string { return r.Reason }),
		column(recs, func(r lease.Record) bool { return r.Forgotten }),
		column(recs, func(r lease.Record) int64 { return int64(r.Ordinal) }),
		column(recs, func(r lease.Record) int32 { return int32(r.Queued) }),
		column(recs, func(r lease.Record) *time.Time { return orNull(r.DueAt) }),
		column(recs, func(r lease.Record) *time.Time { return orNull(r.ForgottenAt) }),
	}
}

func sessionArrays(l store.Loaded, changed []lease.Session) []any {
	ss := endedFirst(changed, func(s *lease.Session) bool { return s.End != lease.SessionOpen })
	ids := column(ss, func(s *lease.Session) string { return s.ID })
	return []any{
		ids,
		column(ss, func(s *lease.Session) string { return s.Node }),
		column(ss, func(s *lease.Session) string { return arrayLiteral(s.Tenants, quoted) }),
		column(ss, func(s *lease.Session) string { return s.Nonce }),
		column(ss, func(s *lease.Session) string { return s.BootID }),
		column(ss, func(s *lease.Session) int64 { return int64(s.LockFile.Device) }),
		column(ss, func(s *lease.Session) int64 { return int64(s.LockFile.Inode) }),
		column(ss, func(s *lease.Session) time.Duration { return s.TTL }),
		column(ss, func(s *lease.Session) time.Time { return s.Registered }),
		column(ss, func(s *lease.Session) time.Time { return s.ExpiresAt }),
		column(ss, func(s *lease.Session) int64 { return int64(s.SetVersion) }),
		column(ss, func(s *lease.Session) int32 { return int32(s.Applied.Generation) }),
		column(ss, func(s *lease.Session) int64 { return int64(s.Applied.Version) }),
		column(ss, func(s *lease.Session) *time.Time { return orNull(s.EndedAt) }),
		column(ss, func(s *lease.Session) string { return string(s.End) }),
		column(ss, func(s *lease.Session) time.Duration { return s.LockDelay }),
		absent(ids, l.Sessions),
	}
}

func leaseArrays(changed []lease.Lease) []any {
	ls := endedFirst(changed, func(l *lease.Lease) bool { return l.State == lease.Ended })
	return []any{
		column(ls, func(l *lease.Lease) string { return l.ID }),
		column(ls, func(l *lease.Lease) []byte { return scopeKey(l.Scope) }),
		column(ls, func(l *lease.Lease) string { return l.Scope.String() }),
		column(ls, func(l *lease.Lease) string { return arrayLiteral(l.Slots, strconv.Itoa) }),
		column(ls, func(l *lease.Lease) bool { return l.Exclusive }),
		column(ls, func(l *lease.Lease) string { return string(store.EncodeHolder(l.Holder).Kind) }),
		column(ls, func(l *lease.Lease) string { return store.EncodeHolder(l.Holder).ID }),
		column(ls, func(l *lease.Lease) string { return l.Session }),
		column(ls, func(l *lease.Lease) string { return l.Node }),
		column(ls, func(l *lease.Lease) int64 { return int64(l.Epoch) }),
		column(ls, func(l *lease.Lease) string { return string(l.Purpose) }),
		column(ls, func(l *lease.Lease) string { return string(l.State) }),
		column(ls, func(l *lease.Lease) time.Time { return l.AcquiredAt }),
		column(ls, func(l *lease.Lease) time.Time { return l.ClaimBy }),
		column(ls, func(l *lease.Lease) *time.Time { return orNull(l.MaxUntil) }),
		column(ls, func(l *lease.Lease) *time.Time { return orNull(l.DrainUntil) }),
		column(ls, func(l *lease.Lease) int32 { return int32(l.DrainVersion.Generation) }),
		column(ls, func(l *lease.Lease) int64 { return int64(l.DrainVersion.Version) }),
		column(ls, func(l *lease.Lease) *time.Time { return orNull(l.EndedAt) }),
		column(ls, func(l *lease.Lease) string { return string(l.EndReason) }),
		column(ls, func(l *lease.Lease) string { return l.EndedBy }),
		column(ls, func(l *lease.Lease) string { return l.EndDetail }),
		column(ls, func(l *lease.Lease) int32 { return int32(l.Unknown) }),
		column(ls, func(l *lease.Lease) bool { return l.Unsettled }),
		column(ls, func(l *lease.Lease) bool { return l.Accounted }),
		column(ls, func(l *lease.Lease) bool { return l.Confirm }),
		column(ls, func(l *lease.Lease) string { return l.Lineage }),
		column(ls, func(l *lease.Lease) int64 { return int64(l.Ordinal) }),
		column(ls, func(l *lease.Lease) bool { return l.Supersedable }),
		column(ls, func(l *lease.Lease) string { return l.SupersededBy }),
		column(ls, func(l *lease.Lease) *time.Time { return orNull(l.SupersedeUntil) }),
		column(ls, func(l *lease.Lease) string { return l.Origin.Link }),
		column(ls, func(l *lease.Lease) string { return l.Origin.By }),
	}
}

// arrayLiteral writes {0,1}: an array of arrays would be flattened by unnest.
func arrayLiteral[T any](values []T, text func(T) string) string {
	return "{" + strings.Join(column(values, text), ",") + "}"
}

// quoted is an element of an array literal (PostgreSQL manual, 8.15.6).
func quoted(text string) string {
	return `"` + strings.ReplaceAll(strings.ReplaceAll(text, `\`, `\\`), `"`, `\"`) + `"`
}

func auditArrays(as []lease.Audit) []any {
	return []any{
		column(as, func(a lease.Audit) time.Time { return a.At }),
		column(as, func(a lease.Audit) string { return a.Actor }),
		column(as, func(a lease.Audit) string { return a.Action }),
		column(as, func(a lease.Audit) string { return a.Scope }),
		column(as, func(a lease.Audit) string { return a.Lease }),
		column(as, func(a lease.Audit) string { return a.Node }),
		column(as, func(a lease.Audit) int64 { return int64(a.Epoch) }),
		column(as, func(a lease.Audit) string { return a.Reason }),
	}
}

func queueResults(p *pgx.Batch, cmds []store.Command, results map[int][]byte) {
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
