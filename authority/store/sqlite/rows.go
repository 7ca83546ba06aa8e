package sqlite

import (
	"context"
	"database/sql"
	"encoding/json"
	"fmt"
	"sync"
	"time"

	"github.com/forgeyard/concurrency/authority/store/internal/sqlread"
	"github.com/forgeyard/concurrency/shared/epoch"
)

// toMicros converts a time for a column. The zero time becomes 0.
func toMicros(t time.Time) int64 {
	if t.IsZero() {
		return 0
	}
	return t.UnixMicro()
}

func fromMicros(v int64) time.Time {
	if v == 0 {
		return time.Time{}
	}
	return time.UnixMicro(v).UTC()
}

func toJSON(v any) string {
	text, err := json.Marshal(v)
	if err != nil {
		panic("sqlite: encode column: " + err.Error()) // lists of texts and numbers always encode
	}
	return string(text)
}

// decoder adapts *sql.Row and *sql.Rows to sqlread.
type decoder struct {
	row interface{ Scan(...any) error }
}

// Decode implements sqlread.Row.
func (d decoder) Decode(dest ...any) error {
	for i, v := range dest {
		switch v := v.(type) {
		case *time.Time:
			dest[i] = (*timeColumn)(v)
		case *time.Duration:
			dest[i] = (*durationColumn)(v)
		case *[]string, *[]int:
			dest[i] = jsonColumn{v}
		}
	}
	return d.row.Scan(dest...)
}

// Destinations for the types that SQLite lacks.
type (
	timeColumn     time.Time
	durationColumn time.Duration
	jsonColumn     struct{ dest any }
)

// Scan implements sql.Scanner.
func (c *timeColumn) Scan(src any) error {
	v, err := columnAs[int64](src)
	*c = timeColumn(fromMicros(v))
	return err
}

// Scan implements sql.Scanner.
func (c *durationColumn) Scan(src any) error {
	v, err := columnAs[int64](src)
	*c = durationColumn(time.Duration(v) * time.Microsecond)
	return err
}

// Scan implements sql.Scanner.
func (c jsonColumn) Scan(src any) error {
	text, err := columnAs[string](src)
	if err != nil {
		return err
	}
	return json.Unmarshal([]byte(text), c.dest)
}

func columnAs[T any](src any) (T, error) {
	v, ok := src.(T)
	if !ok {
		return v, fmt.Errorf("the column holds %T, not %T", src, v)
	}
	return v, nil
}

// rowValues returns the values of all columns of a record, for the parameters of listParameters.
func rowValues[R, W any](t sqlread.Table[R, W], record *R) []any {
	row := t.ToRow(record)
	values := make([]any, len(t.Columns))
	for i, c := range t.Columns {
		values[i] = toColumnValue(c.Field(&row))
	}
	return values
}

// toColumnValue converts the field of a sqlread.Column.
func toColumnValue(field any) any {
	switch v := field.(type) {
	case *string:
		return *v
	case *bool:
		return *v
	case *int:
		return int64(*v)
	case *int64:
		return *v
	case *uint64:
		return *v
	case *epoch.Generation:
		return int64(*v)
	case *time.Time:
		return toMicros(*v)
	case *time.Duration:
		return v.Microseconds()
	case *[]byte:
		return *v
	case *[]int, *[]string:
		return toJSON(v)
	}
	panic(fmt.Sprintf("sqlite: a column has the unknown type %T", field))
}

// listParameters returns one parameter for each column.
func listParameters[R, W any](t sqlread.Table[R, W]) string {
	return t.Join(func(int, sqlread.Column[W]) string { return "?" })
}

// upsertRow returns sqlread.Table.Upsert for the values of one row.
func upsertRow[R, W any](t sqlread.Table[R, W]) string {
	return t.Upsert("VALUES (" + listParameters(t) + ")")
}

// collectRows scans every row and closes rows.
func collectRows[T any](rows *sql.Rows, err error, scan sqlread.ScanFunc[T]) ([]T, error) {
	if err != nil {
		return nil, translateError(err)
	}
	defer rows.Close()
	var out []T
	var row sqlread.Row = decoder{rows}
	for rows.Next() {
		v, err := scan(row)
		if err != nil {
			return nil, fmt.Errorf("read row: %w", err)
		}
		out = append(out, v)
	}
	return out, translateError(rows.Err())
}

// queryRows runs a query and reads all of its rows.
func queryRows[T any](ctx context.Context, db querier, scan sqlread.ScanFunc[T], query string, args ...any) ([]T, error) {
	rows, err := db.QueryContext(ctx, query, args...)
	return collectRows(rows, err, scan)
}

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
