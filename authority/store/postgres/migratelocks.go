package postgres

import (
	"context"
	"database/sql/driver"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/stdlib"
)

// This file takes the locks with which the transaction of a migration begins.

// strongLockTimeout is short, because all later users of a table queue behind a waiting ALTER TABLE.
const strongLockTimeout = time.Second

// vacuumLockTimeout is an SQL expression, in milliseconds. Postgres cancels an autovacuum only for a process that
// has waited for deadlock_timeout (ProcSleep in proc.c), and the worker then needs time to end.
const vacuumLockTimeout = `(extract(epoch FROM current_setting('deadlock_timeout')::interval) * 1000 + 1000)::bigint`

// lockedTablePattern matches the clauses that lock a table against a vacuum. ON is that of an index or a trigger.
var lockedTablePattern = regexp.MustCompile(`\b(?:TABLE|TRUNCATE|REFERENCES|ON)(?: IF(?: NOT)? EXISTS)?\s+([a-z_]\w*(?:, [a-z_]\w*)*)`)

// findLockedTables returns the tables that the text of a migration alters, sorted. Some may not exist yet.
// TestMigrate_FirstLocksEachTableThatItAlters fails if it misses one.
func findLockedTables(migration string) []string {
	var tables []string
	for _, match := range lockedTablePattern.FindAllStringSubmatch(migration, -1) {
		tables = append(tables, strings.Split(match[1], ", ")...)
	}
	slices.Sort(tables)
	return slices.Compact(tables)
}

type lockedTablesKey struct{}

// withLockedTables names the tables that a transaction of a migrationConn locks when it begins.
func withLockedTables(ctx context.Context, tables []string) context.Context {
	return context.WithValue(ctx, lockedTablesKey{}, tables)
}

// migrationConnector opens connections that prepare each transaction for a migration. goose has no hook for that.
type migrationConnector struct{ driver.Connector }

// Connect implements driver.Connector.
func (c migrationConnector) Connect(ctx context.Context) (driver.Conn, error) {
	conn, err := c.Connector.Connect(ctx)
	if err != nil {
		return nil, err
	}
	return migrationConn{conn.(*stdlib.Conn)}, nil
}

type migrationConn struct{ *stdlib.Conn }

// BeginTx implements driver.ConnBeginTx.
func (c migrationConn) BeginTx(ctx context.Context, options driver.TxOptions) (driver.Tx, error) {
	tx, err := c.Conn.BeginTx(ctx, options)
	if err != nil {
		return nil, err
	}
	if _, err := c.Conn.Conn().Exec(ctx, clearLocalTimeouts); err != nil {
		return nil, errors.Join(err, tx.Rollback())
	}
	tables, _ := ctx.Value(lockedTablesKey{}).([]string)
	if err := lockOutVacuums(ctx, c.Conn.Conn(), tables); err != nil {
		return nil, errors.Join(err, tx.Rollback())
	}
	return tx, nil
}

// lockOutVacuums takes the lock of a vacuum on those tables that exist. No grant queues behind that lock, so it may
// wait longer than the stronger ones that follow. Both timeouts are local, so they reach neither a concurrent index
// build nor the next client of a pooler.
func lockOutVacuums(ctx context.Context, conn *pgx.Conn, tables []string) error {
	var existing []string
	err := conn.QueryRow(ctx, `SELECT ARRAY(SELECT t FROM unnest($1::text[]) t WHERE to_regclass(t) IS NOT NULL)`, tables).Scan(&existing)
	if err != nil {
		return err
	}
	statements := []string{`SELECT set_config('lock_timeout', ` + vacuumLockTimeout + `::text, true)`}
	for _, table := range existing {
		statements = append(statements, `LOCK TABLE `+table+` IN SHARE UPDATE EXCLUSIVE MODE`)
	}
	statements = append(statements, fmt.Sprintf(`SET LOCAL lock_timeout = %d`, strongLockTimeout.Milliseconds()))
	_, err = conn.Exec(ctx, strings.Join(statements, "; "))
	return err
}
