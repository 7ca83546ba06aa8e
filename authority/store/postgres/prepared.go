package postgres

import (
	"context"

	"github.com/jackc/pgx/v5"
)

// directConnKey is where a connection keeps its directConn.
const directConnKey = "link"

// directConn marks a connection without a pooler: it stays with one server process.
type directConn struct{ loads int }

// detectPooler finds out whether a new connection may keep prepared statements and settings. A pooler
// handles the start of a connection itself, and makes up a process id (PgBouncer, src/objects.c).
func detectPooler(ctx context.Context, conn *pgx.Conn) error {
	var pid uint32
	if err := conn.QueryRow(ctx, `SELECT pg_backend_pid()`).Scan(&pid); err != nil {
		return err
	}
	if pid != conn.PgConn().PID() {
		return nil
	}
	conn.PgConn().CustomData()[directConnKey] = &directConn{}
	_, err := conn.Exec(ctx, setSessionReadCommitted)
	return err
}

func isDirect(conn *pgx.Conn) bool { return conn.PgConn().CustomData()[directConnKey] != nil }

// prepareIfDirect makes pgx use a prepared statement for a text from now on, unless there is a pooler.
func prepareIfDirect(ctx context.Context, conn *pgx.Conn, sql string) error {
	if !isDirect(conn) {
		return nil
	}
	_, err := conn.Prepare(ctx, sql, sql)
	return err
}

// preparePipeline calls prepareIfDirect for each statement of a pipeline that runs under
// txSettings.
func preparePipeline(ctx context.Context, conn *pgx.Conn, p *pgx.Batch) error {
	for _, q := range p.QueuedQueries {
		var err error
		if len(q.Arguments) == 1 {
			if named, ok := q.Arguments[0].(pgx.NamedArgs); ok {
				q.SQL, q.Arguments, err = named.RewriteQuery(ctx, conn, q.SQL, nil)
			}
		}
		if err == nil {
			err = prepareIfDirect(ctx, conn, q.SQL)
		}
		if err != nil {
			return translateError(err)
		}
	}
	return nil
}

// maybeDiscardPlans drops the plans of a connection now and then, and often at first. Postgres plans again
// only after an ANALYZE, and a join that was planned for an empty table reads all of it.
func maybeDiscardPlans(ctx context.Context, conn *pgx.Conn) error {
	const first, seldom = 8, 1024
	l, ok := conn.PgConn().CustomData()[directConnKey].(*directConn)
	if !ok {
		return nil
	}
	if l.loads++; l.loads < first || l.loads&(l.loads-1) != 0 && l.loads%seldom != 0 {
		return nil
	}
	_, err := conn.Exec(ctx, `DISCARD PLANS`)
	return translateError(err)
}
