package sqlite

import (
	"context"
	"database/sql"
	"fmt"
	"sync"

	"github.com/forgeyard/concurrency/authority/store/internal/sqlread"
)

// The statements of every transaction. They are prepared once, on the one
// writing connection: parsing them anew for each command costs more than
// running them.
//
// ORDER BY +l.epoch keeps SQLite from using the index lease_epoch for the order. It holds every
// lease that the scope ever had (https://www.sqlite.org/optoverview.html, "Disqualifying WHERE
// Clause Terms Using Unary +").
const (
	insertCommand = `INSERT INTO command (principal, id, digest, at) VALUES (?, ?, ?, ?) ON CONFLICT DO NOTHING`
	selectCommand = `SELECT digest, result FROM command WHERE principal = ? AND id = ?`
	updateResult  = `UPDATE command SET result = ? WHERE principal = ? AND id = ?`
	selectScope   = `SELECT ` + sqlread.RecordColumns + ` FROM scope WHERE id = ?`
	insertScope   = `INSERT INTO scope (id, name, epoch, state, reason) VALUES (?, ?, 0, 'open', '')`
	leasesOfScope = `SELECT ` + sqlread.LeaseColumns + ` FROM lease l WHERE l.scope_id = ? AND l.state <> 'ended' ORDER BY +l.epoch`
	unsettledOf   = `SELECT ` + sqlread.LeaseColumns + ` FROM lease l WHERE l.scope_id = ? AND l.unsettled ORDER BY +l.epoch`
	openEffectsOf = `SELECT ` + sqlread.EffectColumns + ` FROM effect e WHERE e.certainty < 2
		AND e.lease IN (SELECT l.id FROM lease l WHERE l.scope_id = ? AND l.unsettled) ORDER BY e.id`

	sessionByID   = `SELECT ` + sqlread.SessionColumns + ` FROM session s WHERE s.id = ?`
	sessionByNode = `SELECT ` + sqlread.SessionColumns + ` FROM session s WHERE s.node = ? AND s.ended = ''`
	renewSession  = `UPDATE session SET expires_at = ?, applied_generation = ?, applied_version = ? WHERE id = ?`
	selectStatus  = `SELECT id, incarnation, generation, domains FROM authority`
)

// The statements that are built from the tables of package sqlread.
var (
	updateScope = sync.OnceValue(func() string {
		return `UPDATE scope SET ` + sqlread.Scopes().Join(assignIfUpdated) + ` WHERE id = ?1`
	})
	putSession = sync.OnceValue(func() string { return upsertRow(sqlread.Sessions()) })
	putLease   = sync.OnceValue(func() string {
		return upsertRow(sqlread.Leases()) + ` WHERE lease.scope_id = excluded.scope_id AND lease.session = excluded.session AND lease.epoch = excluded.epoch`
	})
	// Left to itself, SQLite would reuse the numbers of the last lines after they were deleted.
	insertAudit = sync.OnceValue(func() string {
		return `INSERT INTO audit (seq, ` + sqlread.Audit().Names() + `) VALUES (
		1 + max(coalesce((SELECT max(seq) FROM audit), 0), coalesce((SELECT through FROM audit_link ORDER BY number DESC LIMIT 1), 0)),
		` + listParameters(sqlread.Audit()) + `)`
	})
)

func assignIfUpdated(position int, c sqlread.Column[sqlread.ScopeRow]) string {
	if !c.Has(sqlread.Updated) {
		return ""
	}
	return fmt.Sprintf("%s = ?%d", c.Name, position)
}

func writerStatements() []string {
	return []string{
		insertCommand, selectCommand, updateResult, selectScope, insertScope, updateScope(), leasesOfScope, unsettledOf, openEffectsOf,
		sessionByID, sessionByNode, renewSession, insertAudit(), selectStatus, putSession(), putLease(), reservationsOfScope, freezesOfTenant,
		queueHeads, overdueWaiters, waiterByID, leasesOfLineage, insertWaiter, insertPlace, updateWaiter, updatePlace, selectKey, putKey,
		addTrendSum,
	}
}

// prepareStatements makes the statements of the writing connection.
func (s *Store) prepareStatements(ctx context.Context) error {
	s.prepared = map[string]*sql.Stmt{}
	for _, query := range writerStatements() {
		stmt, err := s.write.PrepareContext(ctx, query)
		if err != nil {
			return fmt.Errorf("prepare: %w", translateError(err))
		}
		s.prepared[query] = stmt
	}
	return nil
}

// writeTx is the write transaction; it uses the prepared statements.
type writeTx struct {
	*sql.Tx
	prepared map[string]*sql.Stmt
}

// QueryRowContext implements querier.
func (w writeTx) QueryRowContext(ctx context.Context, query string, args ...any) *sql.Row {
	if stmt, ok := w.prepared[query]; ok {
		return w.StmtContext(ctx, stmt).QueryRowContext(ctx, args...)
	}
	return w.Tx.QueryRowContext(ctx, query, args...)
}

// QueryContext implements querier.
func (w writeTx) QueryContext(ctx context.Context, query string, args ...any) (*sql.Rows, error) {
	if stmt, ok := w.prepared[query]; ok {
		return w.StmtContext(ctx, stmt).QueryContext(ctx, args...)
	}
	return w.Tx.QueryContext(ctx, query, args...)
}

// ExecContext runs a statement without rows.
func (w writeTx) ExecContext(ctx context.Context, query string, args ...any) (sql.Result, error) {
	if stmt, ok := w.prepared[query]; ok {
		return w.StmtContext(ctx, stmt).ExecContext(ctx, args...)
	}
	return w.Tx.ExecContext(ctx, query, args...)
}
