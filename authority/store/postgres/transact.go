package postgres

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/authority/store/internal/sqlread"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
)

// maxAttempts bounds the retries of one transaction on conflicts; scopes that had
// to be created first do not count.
const maxAttempts = 3

// txSettingsFormat bounds the waits of a transaction. The settings are local to
// it, so that a pooler may hand the connection on.
//
// Its statements look up few rows by their keys, in tables where every grant
// leaves a dead row. A plain index scan takes the dead ones out of the index as it
// meets them; a bitmap or sequential scan meets each again until the next vacuum.
const txSettingsFormat = `SELECT set_config('lock_timeout', '1s', true), set_config('idle_in_transaction_session_timeout', '%d', true),
	set_config('plan_cache_mode', 'force_generic_plan', true), set_config('jit', 'off', true),
	set_config('enable_bitmapscan', 'off', true), set_config('enable_seqscan', 'off', true)`

// errMissingScopes says that some scopes have no row yet.
var errMissingScopes = errors.New("scopes to create")

func (s *Store) Transact(ctx context.Context, b store.Batch, decide func(store.Loaded) (store.Changes, error)) error {
	_, err := s.TransactCounted(ctx, b, decide)
	return err
}

func (s *Store) TransactCounted(ctx context.Context, b store.Batch, decide func(store.Loaded) (store.Changes, error)) (int64, error) {
	if err := ctx.Err(); err != nil {
		return 0, fmt.Errorf("%w: %w", store.ErrUnavailable, err)
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), callTimeout)
	defer cancel()
	commit, err := s.transactFromCache(ctx, b, decide)
	if !errors.Is(err, errCacheMiss) && !errors.Is(err, store.ErrConflict) {
		return commit, err
	}
	for range maxAttempts {
		commit, err = s.transactFromDatabase(ctx, b, decide)
		if errors.Is(err, errMissingScopes) {
			if err = s.createScopes(ctx, b.Scopes); err == nil {
				commit, err = s.transactFromDatabase(ctx, b, decide)
			}
		}
		if !errors.Is(err, store.ErrConflict) && !errors.Is(err, errLoadTimeout) {
			break
		}
	}
	return commit, err
}

func (s *Store) transactFromDatabase(ctx context.Context, b store.Batch, decide func(store.Loaded) (store.Changes, error)) (commit int64, _ error) {
	mine := s.self.currentRow()
	var read snapshot
	var changes store.Changes
	err := s.inTransaction(ctx, func(conn *pgxpool.Conn) (_ *pgx.Batch, err error) {
		if read, err = s.loadWithTimeout(ctx, conn, b, &mine); err != nil {
			return nil, err
		}
		if changes, err = decide(read.Loaded); err != nil {
			return nil, err
		}
		p := &pgx.Batch{}
		s.queueWrites(p, b, read.Loaded, changes)
		return p, preparePipeline(ctx, conn.Conn(), p)
	})
	if err != nil {
		return 0, err
	}
	s.self.recordCommit(mine)
	s.cache.applyCommit(read, changes)
	return mine.commits, nil
}

// inTransaction runs f, which must begin the transaction with its own first
// pipeline, then sends what f queued together with COMMIT.
func (s *Store) inTransaction(ctx context.Context, f func(*pgxpool.Conn) (*pgx.Batch, error)) error {
	conn, err := s.pool.Acquire(ctx)
	if err != nil {
		return fmt.Errorf("%w: %w", store.ErrUnavailable, err)
	}
	defer conn.Release()
	writes, err := f(conn)
	if err != nil {
		rollbackOrClose(ctx, conn)
		return err
	}
	delete(conn.Conn().PgConn().CustomData(), warningKey)
	writes.Queue(`COMMIT`)
	if err := commitWrites(ctx, conn, writes); err != nil {
		rollbackOrClose(ctx, conn)
		return err
	}
	return nil
}

// commitWrites sends the writes with COMMIT. It checks the command tag, and whether the server
// warned that a standby lacks the commit.
func commitWrites(ctx context.Context, conn *pgxpool.Conn, writes *pgx.Batch) error {
	results := conn.SendBatch(ctx, writes)
	for range writes.Len() - 1 {
		if _, err := results.Exec(); err != nil {
			results.Close()
			return translateCommitError(err)
		}
	}
	tag, err := results.Exec()
	if err = errors.Join(err, results.Close()); err != nil {
		return translateCommitError(err)
	}
	if tag.String() != "COMMIT" {
		return fmt.Errorf("%w: commit returned %q", store.ErrUnavailable, tag)
	}
	return checkNoCommitWarning(conn)
}

func checkNoCommitWarning(conn *pgxpool.Conn) error {
	if warning, ok := conn.Conn().PgConn().CustomData()[warningKey]; ok {
		return fmt.Errorf("%w: commit returned a warning: %v", store.ErrOutcomeUnknown, warning)
	}
	return nil
}

func rollbackOrClose(ctx context.Context, conn *pgxpool.Conn) {
	if conn.Conn().IsClosed() {
		return
	}
	if _, err := conn.Exec(ctx, `ROLLBACK`); err != nil {
		conn.Conn().Close(ctx)
	}
}

// createScopes inserts the rows of scopes that nobody asked for before, in a
// statement of its own: within the transaction it would come after the session
// locks, against the lock order.
func (s *Store) createScopes(ctx context.Context, scopes []scope.Scope) error {
	ids, names := scopeArrays(scopes)
	_, err := s.pool.Exec(ctx, `INSERT INTO scope (id, name, epoch, state, reason)
		SELECT id, name, 0, 'open', '' FROM unnest($1::bytea[], $2::text[]) AS t(id, name) ORDER BY id ON CONFLICT DO NOTHING`, ids, names)
	return translateError(err)
}

func scopeArrays(scopes []scope.Scope) (ids [][]byte, names []string) {
	for _, sc := range scopes {
		id := sc.ID()
		ids, names = append(ids, id[:]), append(names, sc.String())
	}
	return ids, names
}

// lockAndLoad runs the first pipeline, and the second one if a scope has a queue. Their
// statements run one after the other on the server, each with a snapshot of its
// own; the clock is read by the last one. That one also counts the transaction in mine, the
// row of this replica. Where it cannot, load fails with store.ErrBehind.
func (s *Store) lockAndLoad(ctx context.Context, conn *pgxpool.Conn, b store.Batch, mine *replicaRow) (snapshot, error) {
	l := &pendingLoad{batch: b, withQueues: s.hadWaiters.Load(), heads: s.cache.waitersToLoad(b)}
	l.ids, _ = scopeArrays(b.Scopes)
	p := s.buildLoadPipeline(l, *mine)
	if err := cmp.Or(maybeDiscardPlans(ctx, conn.Conn()), translateError(prepareIfDirect(ctx, conn.Conn(), s.sql.write)), preparePipeline(ctx, conn.Conn(), p)); err != nil {
		return snapshot{}, err
	}
	results := conn.SendBatch(ctx, p)
	var c countedStatus
	err := l.readLoadPipeline(results)
	if err == nil {
		c, err = readCountedStatus(results)
	}
	if err = cmp.Or(err, translateError(results.Close())); err != nil {
		return snapshot{}, err
	}
	if c.commits == 0 && mine.replica != "" {
		return snapshot{}, store.ErrBehind
	}
	mine.commits = c.commits
	copyStatusTo(&l.Loaded, c.ReplicaStatus)
	s.hadWaiters.Store(l.Queued())
	if err := s.runSecondLoadPipeline(ctx, conn, l); err != nil {
		return snapshot{}, err
	}
	l.tenants, l.states = store.TenantsOf(b.Scopes), make(map[scope.ID]*scopeState, len(l.revisions))
	for id, revision := range l.revisions {
		l.states[id] = l.cacheableState(id, revision, l.heads)
	}
	return l.snapshot, nil
}

type pendingLoad struct {
	snapshot
	batch      store.Batch
	ids        [][]byte // of its scopes
	withQueues bool     // the first pipeline asks for the queues
	heads      int      // of each queue
	revisions  map[scope.ID]int64
}

func (s *Store) buildLoadPipeline(l *pendingLoad, mine replicaRow) *pgx.Batch {
	p, b := &pgx.Batch{}, l.batch
	p.Queue(beginReadCommitted)
	p.Queue(s.txSettings)
	queueCommandInserts(p, b.Commands)
	p.Queue(`SELECT `+sqlread.RecordColumns+`, revision FROM scope WHERE id = ANY($1::bytea[]) ORDER BY id FOR UPDATE`, l.ids)
	p.Queue(leasesOnScopes+` ORDER BY l.epoch`, l.ids)
	queueKeyLocks(p, b.Keys)
	s.queueSessionLocks(p, l, l.withQueues)
	if b.Evidence {
		queueUnsettledReads(p, l.ids)
	}
	queueReservationReads(p, b, l.ids)
	queueNamedWaiterReads(p, b)
	p.Queue(countingQuery, mine.replica, mine.commits)
	return p
}

// emptyIfNil keeps an array without elements from being NULL.
func emptyIfNil[T any](values []T) []T {
	if values == nil {
		return []T{}
	}
	return values
}

// readLoadPipeline reads the results of the first pipeline, except the last.
func (l *pendingLoad) readLoadPipeline(r pgx.BatchResults) (err error) {
	for range 2 { // BEGIN and the settings
		if _, err := r.Exec(); err != nil {
			return translateError(err)
		}
	}
	b := l.batch
	step := func(wanted bool, read func() error) {
		if wanted && err == nil {
			err = read()
		}
	}
	l.Replayed, err = readStoredResults(r, b.Commands)
	step(true, func() error { return l.readScopesAndLeases(r) })
	step(true, func() error { return readKeys(r, &l.Loaded, b.Keys) })
	step(true, func() error { return readSessions(r, &l.Loaded) })
	step(l.withQueues, func() error { return readQueueEntries(r, &l.Loaded) })
	step(b.Evidence, func() error { return readUnsettled(r, &l.Loaded) })
	step(true, func() error { return readReservations(r, &l.snapshot, b) })
	step(true, func() error { return readNamedWaiters(r, &l.Loaded, b) })
	return err
}

// readScopesAndLeases reads scopes and leases, in that order; wanted scopes that have no row
// yet are errMissingScopes.
func (l *pendingLoad) readScopesAndLeases(r pgx.BatchResults) error {
	l.revisions = make(map[scope.ID]int64, len(l.ids))
	records, err := readNextRows(r, func(row sqlread.Row) (lease.Record, error) {
		var revision int64
		rec, err := sqlread.ScanRecordAnd(row, &revision)
		l.revisions[rec.Scope.ID()] = revision
		return rec, err
	})
	if err != nil {
		return err
	}
	if len(records) < countDistinctScopes(l.batch.Scopes) {
		return errMissingScopes
	}
	leases, err := readNextRows(r, sqlread.ScanLease)
	if err != nil {
		return err
	}
	l.Scopes = make(map[scope.ID]lease.Record, len(records))
	for _, rec := range records {
		l.Scopes[rec.Scope.ID()] = rec
	}
	l.Leases = groupByScope(leases, func(ls lease.Lease) scope.Scope { return ls.Scope })
	return nil
}

func readSessions(r pgx.BatchResults, l *store.Loaded) error {
	sessions, err := readNextRows(r, sqlread.ScanSession)
	l.Sessions = make(map[string]lease.Session, len(sessions))
	for _, s := range sessions {
		l.Sessions[s.ID] = s
	}
	return err
}

func countDistinctScopes(scopes []scope.Scope) int {
	seen := make(map[scope.Scope]bool, len(scopes))
	for _, sc := range scopes {
		seen[sc] = true
	}
	return len(seen)
}

func groupByScope[T any](rows []T, of func(T) scope.Scope) map[scope.ID][]T {
	out := make(map[scope.ID][]T)
	for _, v := range rows {
		id := of(v).ID()
		out[id] = append(out[id], v)
	}
	return out
}

// queueCommandInserts inserts the ids first, so a concurrent duplicate waits here (FC-95). The next
// statement reads the result of the other transaction, because its snapshot sees that commit.
func queueCommandInserts(p *pgx.Batch, cmds []store.Command) {
	if len(cmds) == 0 {
		return
	}
	sorted := slices.SortedFunc(slices.Values(cmds), compareCommands)
	principals := columnArray(sorted, func(c store.Command) string { return c.Principal })
	ids := columnArray(sorted, func(c store.Command) string { return c.ID })
	digests := columnArray(sorted, func(c store.Command) []byte { return slices.Clone(c.Digest[:]) })
	p.Queue(`INSERT INTO command (principal, id, digest, at)
		SELECT principal, id, digest, clock_timestamp() FROM unnest($1::text[], $2::text[], $3::bytea[]) AS t(principal, id, digest)
		ON CONFLICT DO NOTHING`, principals, ids, digests)
	p.Queue(`SELECT c.principal, c.id, c.digest, c.result FROM command c JOIN unnest($1::text[], $2::text[]) AS t(principal, id)
		ON c.principal = t.principal AND c.id = t.id WHERE c.result IS NOT NULL`, principals, ids)
}

func readStoredResults(r pgx.BatchResults, cmds []store.Command) (map[int]store.Stored, error) {
	replayed := map[int]store.Stored{}
	if len(cmds) == 0 {
		return replayed, nil
	}
	if _, err := r.Exec(); err != nil {
		return nil, translateError(err)
	}
	at := make(map[[2]string]int, len(cmds))
	for i, c := range cmds {
		at[[2]string{c.Principal, c.ID}] = i
	}
	rows, err := r.Query()
	if err != nil {
		return nil, translateError(err)
	}
	defer rows.Close()
	for rows.Next() {
		var key [2]string
		var digest []byte
		var stored store.Stored
		if err := rows.Scan(&key[0], &key[1], &digest, &stored.Result); err != nil {
			return nil, translateError(err)
		}
		copy(stored.Digest[:], digest)
		replayed[at[key]] = stored
	}
	return replayed, translateError(rows.Err())
}

// queueScopeTableLock adds the lock that keeps every granting transaction out. It waits until Postgres has
// cancelled an autovacuum, and at most 15 s.
func queueScopeTableLock(p *pgx.Batch) {
	p.Queue(`SELECT set_config('lock_timeout', least(` + vacuumLockTimeout + `, 15000)::text, true)`)
	// This weaker lock waits for a vacuum or an index build, and no grant queues behind it.
	p.Queue(`LOCK TABLE scope IN SHARE UPDATE EXCLUSIVE MODE`)
	p.Queue(`LOCK TABLE scope IN EXCLUSIVE MODE`)
	p.Queue(`SELECT set_config('lock_timeout', '1s', true)`)
}

// scopeLockHolders describes the processes that hold a lock which conflicts with that one. A role
// sees the statements only of its own sessions, unless it has pg_read_all_stats.
const scopeLockHolders = `SELECT coalesce(string_agg(description, ' and '), ''), coalesce(bool_or(is_autovacuum), false) FROM (
	SELECT DISTINCT format('%s (%s)', coalesce('process ' || l.pid, 'a prepared transaction'), concat_ws(', ', l.mode,
		'user ' || a.usename, nullif(a.application_name, ''), nullif(left(a.query, 80), '<insufficient privilege>'))) AS description,
		a.pid IS NOT NULL AND a.usesysid IS NULL AS is_autovacuum
	FROM pg_locks l LEFT JOIN pg_stat_activity a USING (pid)
	WHERE l.locktype = 'relation' AND l.granted AND l.mode <> 'AccessShareLock' AND l.relation = 'scope'::regclass
	  AND l.database = (SELECT oid FROM pg_database WHERE datname = current_database()) ORDER BY 1 LIMIT 5) holders`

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
	var holders blockers
	_ = s.pool.QueryRow(ctx, scopeLockHolders).Scan(&holders.description, &holders.hasAutovacuum) // they only add to the message
	if holders.description == "" {
		return err
	}
	return fmt.Errorf("%w: the table scope is locked by %s; %s", err, holders.description, holders.adviseNextStep())
}
