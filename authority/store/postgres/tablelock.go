package postgres

import (
	"context"
	"fmt"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/forgeyard/concurrency/authority/store/internal/sqlread"
)

// queueScopeTableLock adds the lock that keeps every granting transaction out. Postgres cancels
// autovacuum only for a process that has waited for deadlock_timeout, so this lock waits a second
// longer than that, and at most 15 s.
func queueScopeTableLock(p *pgx.Batch) {
	p.Queue(`SELECT set_config('lock_timeout', least(extract(epoch FROM current_setting('deadlock_timeout')::interval) * 1000 + 1000, 15000)::integer::text, true)`)
	p.Queue(`LOCK TABLE scope IN EXCLUSIVE MODE`)
	p.Queue(`SELECT set_config('lock_timeout', '1s', true)`)
}

// scopeLockHolders describes the processes that hold a lock which conflicts with that one. A role
// sees the statements only of its own sessions, unless it has pg_read_all_stats.
const scopeLockHolders = `SELECT DISTINCT format('%s (%s)', coalesce('process ' || l.pid, 'a prepared transaction'), concat_ws(', ', l.mode,
		'user ' || a.usename, nullif(a.application_name, ''), nullif(left(a.query, 80), '<insufficient privilege>')))
	FROM pg_locks l LEFT JOIN pg_stat_activity a USING (pid)
	WHERE l.locktype = 'relation' AND l.granted AND l.mode <> 'AccessShareLock' AND l.relation = 'scope'::regclass
	  AND l.database = (SELECT oid FROM pg_database WHERE datname = current_database()) ORDER BY 1 LIMIT 5`

// tableLockPause lets the grants of other replicas pass, which queue behind a waiting table lock.
const tableLockPause = `SELECT pg_sleep(0.5)`

// retryTableLock runs a transaction that calls queueScopeTableLock, again after a lock timeout.
// The last timeout is a store.ErrConflict that names the holders of the lock.
func (s *Store) retryTableLock(ctx context.Context, transact func() error) error {
	err := transact()
	for attempt := 1; attempt < maxAttempts && sqlState(err) == lockNotAvailable; attempt++ {
		if _, err := s.pool.Exec(ctx, tableLockPause); err != nil {
			return translateError(err)
		}
		err = transact()
	}
	if sqlState(err) != lockNotAvailable {
		return err
	}
	holders, _ := queryRows(ctx, s.pool, sqlread.ScanValue[string], scopeLockHolders) // they only add to the message
	if len(holders) == 0 {
		return err
	}
	return fmt.Errorf("%w: the table scope is locked by %s; wait for that, or end it with pg_terminate_backend", err, strings.Join(holders, " and "))
}
