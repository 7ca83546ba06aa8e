package postgres

import (
	"cmp"
	"context"
	"database/sql/driver"
)

// This file keeps the timeouts of the role away from a migration, which may rewrite or index a large table.

const (
	// roleTimeouts is a list from pg_settings, because transaction_timeout exists only from Postgres 17 on.
	roleTimeouts = ` FROM pg_settings WHERE name IN ('statement_timeout', 'transaction_timeout')`

	clearLocalTimeouts   = `SELECT set_config(name, '0', true)` + roleTimeouts
	clearSessionTimeouts = `SELECT set_config(name, '0', false)` + roleTimeouts
	resetSessionTimeouts = `SELECT set_config(name, NULL, false)` + roleTimeouts // NULL stands for RESET
)

// ExecContext implements driver.ExecerContext. A concurrent index build cannot share a transaction, so it needs
// the settings of the session. The three transactions are sent at once: PgBouncer keeps its server connection
// until all have their response, so the settings reach this statement, and no other client.
func (c migrationConn) ExecContext(ctx context.Context, statement string, args []driver.NamedValue) (driver.Result, error) {
	const idle = 'I'
	conn := c.Conn.Conn().PgConn()
	if len(args) > 0 || conn.TxStatus() != idle {
		return c.Conn.ExecContext(ctx, statement, args)
	}
	pipeline := conn.StartPipeline(ctx)
	for _, sql := range []string{clearSessionTimeouts, statement, resetSessionTimeouts} {
		pipeline.SendQueryParams(sql, nil, nil, nil, nil)
		pipeline.SendPipelineSync()
	}
	err := pipeline.Flush()
	return driver.ResultNoRows, cmp.Or(err, pipeline.Close())
}
