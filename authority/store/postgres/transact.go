package postgres

import (
	"cmp"
	"context"
	"errors"
	"fmt"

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

// Transact implements store.Store.
func (s *Store) Transact(ctx context.Context, b store.Batch, decide func(store.Loaded) (store.Changes, error)) error {
	_, err := s.TransactCounted(ctx, b, decide)
	return err
}

// TransactCounted implements store.Recovery.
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
	copyStatusTo(&l.Loaded, c.Standing)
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
	p.Queue(`SELECT `+sqlread.LeaseColumns+` FROM lease l WHERE l.scope_id = ANY($1::bytea[]) AND l.state <> 'ended' ORDER BY l.epoch`, l.ids)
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
	rows, err := r.Query()
	records, err := collectRows(rows, err, func(row sqlread.Row) (lease.Record, error) {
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
	rows, err = r.Query()
	leases, err := collectRows(rows, err, sqlread.ScanLease)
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
	rows, err := r.Query()
	sessions, err := collectRows(rows, err, sqlread.ScanSession)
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
