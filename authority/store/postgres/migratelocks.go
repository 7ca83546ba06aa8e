package postgres

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/jackc/pgx/v5/stdlib"

	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/plaintext"
)

const (
	// migrateApplicationPrefix begins the application name of each session that migrates.
	migrateApplicationPrefix = "forgeyard migrate "
	// setMigrationLockTimeout is needed because all later users of a table queue behind a waiting ALTER TABLE.
	// It is local, so it reaches neither a concurrent index build nor the next client of a pooler.
	setMigrationLockTimeout = `SET LOCAL lock_timeout = '1s'`
	// migrationRetryPause lets the replicas catch up after a lock timeout.
	migrationRetryPause = 5 * time.Second
	// blockerPollInterval fits several times into the lock timeout.
	blockerPollInterval = 200 * time.Millisecond
	// longWaitPolls take longer than the lock timeout, so only a concurrent index build waits that long.
	longWaitPolls = 10
)

// lockTimeoutConnector opens connections that set the lock timeout in each transaction. goose has no hook for that.
type lockTimeoutConnector struct{ driver.Connector }

// Connect implements driver.Connector.
func (c lockTimeoutConnector) Connect(ctx context.Context) (driver.Conn, error) {
	conn, err := c.Connector.Connect(ctx)
	if err != nil {
		return nil, err
	}
	return lockTimeoutConn{conn.(*stdlib.Conn)}, nil
}

type lockTimeoutConn struct{ *stdlib.Conn }

// BeginTx implements driver.ConnBeginTx.
func (c lockTimeoutConn) BeginTx(ctx context.Context, options driver.TxOptions) (driver.Tx, error) {
	tx, err := c.Conn.BeginTx(ctx, options)
	if err != nil {
		return nil, err
	}
	if _, err := c.ExecContext(ctx, setMigrationLockTimeout, nil); err != nil {
		return nil, errors.Join(err, tx.Rollback())
	}
	return tx, nil
}

// blockersQuery describes the processes for which the sessions with an application name wait. A role sees the
// state and the statement only of its own sessions, unless it has pg_read_all_stats.
const blockersQuery = `SELECT coalesce(string_agg(description, ' and '), '') FROM (
	SELECT DISTINCT CASE blocker WHEN 0 THEN 'a prepared transaction' ELSE format('process %s (%s)', blocker, concat_ws(', ',
		coalesce('user ' || b.usename, 'a worker such as autovacuum'), nullif(b.application_name, ''), b.state,
		nullif(left(b.query, 80), '<insufficient privilege>'))) END AS description
	FROM pg_stat_activity waiter CROSS JOIN unnest(pg_blocking_pids(waiter.pid)) blocker LEFT JOIN pg_stat_activity b ON b.pid = blocker
	WHERE waiter.application_name = $1 AND waiter.wait_event_type = 'Lock' ORDER BY 1 LIMIT 5) blockers`

// lockWaiter runs migrations until they get their locks, and tells the operator who is in their way.
type lockWaiter struct {
	db *sql.DB
	// application names the sessions of db. Behind a pooler, their process ids change.
	application string
	clock       clock.Clock
	progress    io.Writer
}

// earlierBuildQuery returns the application name of another migration that builds or drops an index, or "".
const earlierBuildQuery = `SELECT coalesce(min(application_name), '') FROM pg_stat_activity
	WHERE datname = current_database() AND starts_with(application_name, $1) AND state = 'active' AND query ~ 'INDEX\s+CONCURRENTLY'`

// awaitEarlierBuild blocks while Postgres continues the index build of a migration that was interrupted or killed.
// Dropping that index meanwhile fails with "tuple concurrently updated".
func (w lockWaiter) awaitEarlierBuild(ctx context.Context) error {
	hasPrinted := false
	for {
		earlier := w
		err := w.db.QueryRowContext(ctx, earlierBuildQuery, migrateApplicationPrefix).Scan(&earlier.application)
		if err != nil || earlier.application == "" {
			return err
		}
		if blockers := earlier.readBlockers(ctx); blockers != "" && !hasPrinted {
			hasPrinted = true
			w.printWait(blockers, "Still waiting")
		}
		if err := clock.Wait(ctx, w.clock, blockerPollInterval); err != nil {
			return err
		}
	}
}

// retryLockTimeouts calls migrate again after each lock timeout, until ctx ends.
func (w lockWaiter) retryLockTimeouts(ctx context.Context, migrate func() error) error {
	for {
		attempt, endAttempt := context.WithCancel(ctx)
		watched := make(chan string)
		go func() { watched <- w.watchBlockers(attempt) }()
		err := migrate()
		endAttempt()
		blockers := <-watched
		if sqlState(err) == lockNotAvailable {
			w.printWait(blockers, "Retrying in "+migrationRetryPause.String())
			if err = clock.Wait(ctx, w.clock, migrationRetryPause); err == nil {
				continue
			}
		}
		if err != nil && ctx.Err() != nil {
			return fmt.Errorf("%w: the schema is not up to date yet; repeat the command", ctx.Err())
		}
		return err
	}
}

// watchBlockers returns the last blockers that it has seen when ctx ends. It has to poll during the wait,
// because the error of a lock timeout names neither the table nor the holder.
func (w lockWaiter) watchBlockers(ctx context.Context) string {
	last := "another session"
	polls := 0
	for clock.Wait(ctx, w.clock, blockerPollInterval) == nil {
		blockers := w.readBlockers(ctx)
		if blockers == "" {
			polls = 0
			continue
		}
		last = blockers
		polls++
		if polls == longWaitPolls {
			w.printWait(blockers, "Still waiting")
		}
	}
	return last
}

// readBlockers returns "" if there are none, or if the query fails: they only add to a message.
func (w lockWaiter) readBlockers(ctx context.Context) string {
	// The end of an attempt must not cancel the query, because that can crash PgBouncer 1.18 and 1.19.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), callTimeout)
	defer cancel()
	var blockers string
	_ = w.db.QueryRowContext(ctx, blockersQuery, w.application).Scan(&blockers)
	return plaintext.Visible(blockers)
}

func (w lockWaiter) printWait(blockers, next string) {
	fmt.Fprintf(w.progress, "the migration is blocked by %s. %s; let that transaction finish, or end it with pg_terminate_backend\n", blockers, next)
}
