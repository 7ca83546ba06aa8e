package postgres

import (
	"context"
	"database/sql"
	"fmt"
	"io"
	"time"

	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/text/safetext"
)

// This file retries a migration that gets no lock, and says who holds it.

const (
	// migrateApplicationPrefix begins the application name of each session that migrates.
	migrateApplicationPrefix = "forgeyard migrate "
	// migrationRetryPause lets the replicas catch up after a lock timeout.
	migrationRetryPause = 5 * time.Second
	// blockerPollInterval fits several times into a lock timeout.
	blockerPollInterval = 200 * time.Millisecond
)

// blockersQuery describes the processes for which the sessions with an application name wait. A role sees the
// state and the statement only of its own sessions, unless it has pg_read_all_stats.
const blockersQuery = `SELECT coalesce(string_agg(description, ' and '), ''), coalesce(bool_or(is_autovacuum), false) FROM (
	SELECT DISTINCT CASE blocker WHEN 0 THEN 'a prepared transaction' ELSE format('process %s (%s)', blocker, concat_ws(', ',
		coalesce('user ' || b.usename, 'a worker such as autovacuum'), nullif(b.application_name, ''), b.state,
		nullif(left(b.query, 80), '<insufficient privilege>'))) END AS description,
		b.pid IS NOT NULL AND b.usesysid IS NULL AS is_autovacuum
	FROM pg_stat_activity waiter CROSS JOIN unnest(pg_blocking_pids(waiter.pid)) blocker LEFT JOIN pg_stat_activity b ON b.pid = blocker
	WHERE waiter.application_name = $1 AND waiter.wait_event_type = 'Lock' ORDER BY 1 LIMIT 5) blockers`

// blockers are the processes that hold a lock for which we wait. The zero value stands for none.
type blockers struct {
	description string
	// hasAutovacuum is true if one of them has no user. Every role sees that, but not what the worker does.
	hasAutovacuum bool
}

// adviseNextStep is for a wait that has lasted longer than deadlock_timeout. By then,
// Postgres has cancelled every other kind of autovacuum.
func (b blockers) adviseNextStep() string {
	if b.hasAutovacuum {
		return "that is a vacuum to prevent wraparound, which Postgres does not cancel, and would start again. " +
			"Let it finish: pg_stat_progress_vacuum shows its progress"
	}
	return "let that transaction finish, or end it with pg_terminate_backend"
}

// lockWaiter runs migrations until they get their locks, and tells the operator who is in their way.
type lockWaiter struct {
	db *sql.DB
	// application names the sessions of db. Behind a pooler, their process ids change.
	application string
	clock       clock.Clock
	progress    io.Writer
	// longWait is above both lock timeouts, so only a concurrent index build waits that long.
	longWait time.Duration
}

func newLockWaiter(ctx context.Context, db *sql.DB, application string, progress io.Writer) (lockWaiter, error) {
	var timeoutMillis int64
	if err := db.QueryRowContext(ctx, `SELECT `+vacuumLockTimeout).Scan(&timeoutMillis); err != nil {
		return lockWaiter{}, fmt.Errorf("read deadlock_timeout: %w", err)
	}
	return lockWaiter{
		db:          db,
		application: application,
		clock:       clock.System(),
		progress:    progress,
		longWait:    time.Duration(timeoutMillis)*time.Millisecond + strongLockTimeout,
	}, nil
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
		if found := earlier.readBlockers(ctx); found.description != "" && !hasPrinted {
			hasPrinted = true
			w.printWait(found, "Still waiting")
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
		watched := make(chan blockers)
		go func() { watched <- w.watchBlockers(attempt) }()
		err := migrate()
		endAttempt()
		last := <-watched
		if sqlState(err) == lockNotAvailable {
			w.printWait(last, "Retrying in "+migrationRetryPause.String())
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
func (w lockWaiter) watchBlockers(ctx context.Context) blockers {
	last := blockers{description: "another session"}
	longWaitPolls := int(w.longWait / blockerPollInterval)
	polls := 0
	for clock.Wait(ctx, w.clock, blockerPollInterval) == nil {
		found := w.readBlockers(ctx)
		if found.description == "" {
			polls = 0
			continue
		}
		if found.hasAutovacuum != last.hasAutovacuum { // the time of another wait says nothing about this vacuum
			polls = 0
		}
		last = found
		polls++
		if polls == longWaitPolls {
			w.printWait(found, "Still waiting")
		}
	}
	return last
}

// readBlockers returns none if the query fails: they only add to a message.
func (w lockWaiter) readBlockers(ctx context.Context) blockers {
	// The end of an attempt must not cancel the query, because that can crash PgBouncer 1.18 and 1.19.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), callTimeout)
	defer cancel()
	var found blockers
	_ = w.db.QueryRowContext(ctx, blockersQuery, w.application).Scan(&found.description, &found.hasAutovacuum)
	return found
}

func (w lockWaiter) printWait(b blockers, next string) {
	fmt.Fprintf(w.progress, "the migration is blocked by %s. %s; %s\n", safetext.Visible(b.description), next, b.adviseNextStep())
}
