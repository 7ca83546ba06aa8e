package postgres

import (
	"cmp"
	"context"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"
)

// A statement must see what was committed while it waited for a lock, so transactions are READ
// COMMITTED whatever default_transaction_isolation says.
const (
	beginReadCommitted = `BEGIN ISOLATION LEVEL READ COMMITTED`
	// setReadCommitted starts a pipeline without BEGIN, and ends with it. SET TRANSACTION would cause
	// a warning there, and set_config comes too late: its SELECT has taken a snapshot.
	setReadCommitted = `SET transaction_isolation = 'read committed'`
	// setSessionReadCommitted is only for connections without a pooler.
	setSessionReadCommitted = `SET default_transaction_isolation = 'read committed'`
)

// batchSender is a pool or a connection.
type batchSender interface {
	SendBatch(context.Context, *pgx.Batch) pgx.BatchResults
}

// sendReadCommitted runs a pipeline without BEGIN as one READ COMMITTED transaction, in one round trip.
func sendReadCommitted(ctx context.Context, db batchSender, p *pgx.Batch) pgx.BatchResults {
	all := &pgx.Batch{}
	all.Queue(setReadCommitted)
	all.QueuedQueries = append(all.QueuedQueries, p.QueuedQueries...)
	results := db.SendBatch(ctx, all)
	_, _ = results.Exec() // each later call returns its error again
	return results
}

func sendOneReadCommitted(ctx context.Context, db batchSender, sql string, args []any) pgx.BatchResults {
	p := &pgx.Batch{}
	p.Queue(sql, args...)
	return sendReadCommitted(ctx, db, p)
}

// queryRowReadCommitted adds nothing to the statement if the session has the level already.
func queryRowReadCommitted(ctx context.Context, conn *pgx.Conn, sql string, args ...any) pgx.Row {
	if conn.PgConn().CustomData()[directConnKey] != nil {
		return conn.QueryRow(ctx, sql, args...)
	}
	return pipelineRow{sendOneReadCommitted(ctx, conn, sql, args)}
}

// readCommittedPool is a pool whose statements and pipelines are READ COMMITTED.
type readCommittedPool struct{ *pgxpool.Pool }

// SendBatch runs a pipeline without BEGIN.
func (p readCommittedPool) SendBatch(ctx context.Context, b *pgx.Batch) pgx.BatchResults {
	return sendReadCommitted(ctx, p.Pool, b)
}

// Exec runs one statement.
func (p readCommittedPool) Exec(ctx context.Context, sql string, args ...any) (pgconn.CommandTag, error) {
	results := sendOneReadCommitted(ctx, p.Pool, sql, args)
	tag, err := results.Exec()
	return tag, cmp.Or(err, results.Close())
}

// Query runs one query. The caller must read or close the rows, unless there is an error.
func (p readCommittedPool) Query(ctx context.Context, sql string, args ...any) (pgx.Rows, error) {
	results := sendOneReadCommitted(ctx, p.Pool, sql, args)
	found, err := results.Query()
	rows := &pipelineRows{Rows: found, results: results}
	if err != nil {
		rows.Close()
	}
	return rows, err
}

// QueryRow runs one query. The caller must call Scan.
func (p readCommittedPool) QueryRow(ctx context.Context, sql string, args ...any) pgx.Row {
	return pipelineRow{sendOneReadCommitted(ctx, p.Pool, sql, args)}
}

// pipelineRow is the row of the last statement of a pipeline.
type pipelineRow struct{ results pgx.BatchResults }

// Scan implements pgx.Row. It also waits for the commit.
func (r pipelineRow) Scan(dest ...any) error {
	err := r.results.QueryRow().Scan(dest...)
	return cmp.Or(r.results.Close(), err)
}

// pipelineRows are the rows of the last statement of a pipeline. Their end waits for the commit.
type pipelineRows struct {
	pgx.Rows
	results   pgx.BatchResults // nil once closed
	commitErr error
}

// Next implements pgx.Rows.
func (r *pipelineRows) Next() bool {
	more := r.Rows.Next()
	if !more {
		r.Close()
	}
	return more
}

// Close implements pgx.Rows.
func (r *pipelineRows) Close() {
	if r.results != nil {
		r.Rows.Close()
		r.results, r.commitErr = nil, r.results.Close()
	}
}

// Err implements pgx.Rows.
func (r *pipelineRows) Err() error { return cmp.Or(r.Rows.Err(), r.commitErr) }
