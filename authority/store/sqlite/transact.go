package sqlite

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/authority/store/internal/sqlread"
	"github.com/forgeyard/concurrency/shared/idempotency"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
)

// Transact implements store.Store. The one writer connection is the lock: a
// second transaction waits for it before it reads anything. Once begun, the
// caller's context no longer counts.
func (s *Store) Transact(ctx context.Context, b store.Batch, decide func(store.Loaded) (store.Changes, error)) error {
	return s.inWriteTx(ctx, func(ctx context.Context, tx writeTx) error {
		loaded, err := s.loadBatch(ctx, tx, b)
		if err != nil {
			return err
		}
		loaded.Now = s.now() // last
		changes, err := decide(loaded)
		if err != nil {
			return err
		}
		return s.saveChanges(ctx, tx, b, loaded, changes)
	})
}

// inUncountedTx is inWriteTx that does not make up for a skipped renewal. It runs after the writes that came
// before it.
func (s *Store) inUncountedTx(ctx context.Context, f func(context.Context, writeTx) error) error {
	s.writes.Add(1)
	defer s.writes.Add(-1)
	select {
	case s.writeTurn <- struct{}{}:
	case <-ctx.Done():
		s.renewals.hasFailed.Store(true)
		return fmt.Errorf("%w: %w", store.ErrUnavailable, ctx.Err())
	}
	defer func() { <-s.writeTurn }()
	return s.inNextWriteTx(ctx, f)
}

// inNextWriteTx is inUncountedTx that passes the writes which wait for their turn.
func (s *Store) inNextWriteTx(ctx context.Context, f func(context.Context, writeTx) error) error {
	err := s.runWriteTx(ctx, f)
	if err != nil {
		s.renewals.hasFailed.Store(true)
	}
	return err
}

// runWriteTx runs f in the one write transaction. Its rollback is certain: until COMMIT was sent nothing is in the file.
func (s *Store) runWriteTx(ctx context.Context, f func(context.Context, writeTx) error) error {
	conn, err := s.write.Conn(ctx) // waits its turn; the caller may give up here
	if err != nil {
		if ctx.Err() != nil {
			return fmt.Errorf("%w: %w", store.ErrUnavailable, ctx.Err())
		}
		return translateError(err)
	}
	defer conn.Close()
	ctx = context.WithoutCancel(ctx)
	tx, err := conn.BeginTx(ctx, nil)
	if err != nil {
		return translateError(err)
	}
	defer tx.Rollback()
	if err := f(ctx, writeTx{Tx: tx, prepared: s.prepared}); err != nil {
		return err
	}
	if err := tx.Commit(); err != nil {
		return fmt.Errorf("%w: %w", store.ErrOutcomeUnknown, wrapIfDiskFull(err))
	}
	return nil
}

func (s *Store) loadBatch(ctx context.Context, tx writeTx, b store.Batch) (store.Loaded, error) {
	l := store.Loaded{}
	var err error
	if l.Replayed, err = s.insertCommands(ctx, tx, b.Commands); err != nil {
		return l, err
	}
	if l.Scopes, err = loadOrCreateScopes(ctx, tx, b.Scopes); err != nil {
		return l, err
	}
	if l.Leases, err = loadLeases(ctx, tx, b.Scopes); err != nil {
		return l, err
	}
	if l.Keys, err = loadKeys(ctx, tx, b.Keys); err != nil {
		return l, err
	}
	if err = s.loadQueues(ctx, tx, b, &l); err != nil {
		return l, err
	}
	if l.Sessions, err = loadSessions(ctx, tx, b, l); err != nil {
		return l, err
	}
	if b.Evidence {
		if err := loadUnsettled(ctx, tx, b.Scopes, &l); err != nil {
			return l, err
		}
	}
	if err := s.loadReservations(ctx, tx, b, &l); err != nil {
		return l, err
	}
	st, err := readStatus(ctx, tx)
	l.Identity = st.Identity
	l.Generation = st.Generation
	l.Domains = st.Domains
	return l, err
}

// insertCommands is the first statement of the transaction (FC-95). It returns
// what is stored for ids that were there before.
func (s *Store) insertCommands(ctx context.Context, tx writeTx, cmds []store.Command) (map[int]store.Stored, error) {
	replayed := map[int]store.Stored{}
	if len(cmds) == 0 {
		return replayed, nil
	}
	at := toMicros(s.now())
	for i, c := range cmds {
		done, err := tx.ExecContext(ctx, insertCommand, c.Principal, c.ID, c.Digest[:], at)
		if err != nil {
			return nil, translateError(err)
		}
		if n, err := done.RowsAffected(); err != nil || n == 1 {
			continue
		}
		var digest []byte
		var stored store.Stored
		err = tx.QueryRowContext(ctx, selectCommand, c.Principal, c.ID).
			Scan(&digest, &stored.Result)
		if err != nil {
			return nil, translateError(err)
		}
		copy(stored.Digest[:], digest)
		replayed[i] = stored
	}
	return replayed, nil
}

func loadOrCreateScopes(ctx context.Context, tx writeTx, scopes []scope.Scope) (map[scope.ID]lease.Record, error) {
	out := make(map[scope.ID]lease.Record, len(scopes))
	for _, sc := range scopes {
		id := sc.ID()
		rec, err := sqlread.ScanRecord(decoder{tx.QueryRowContext(ctx, selectScope, id[:])})
		if errors.Is(err, sql.ErrNoRows) {
			rec = lease.Record{Scope: sc, State: lease.Open}
			_, err = tx.ExecContext(ctx, insertScope, id[:], sc.String())
		}
		if err != nil {
			return nil, translateError(err)
		}
		out[id] = rec
	}
	return out, nil
}

func loadLeases(ctx context.Context, tx querier, scopes []scope.Scope) (map[scope.ID][]lease.Lease, error) {
	out := make(map[scope.ID][]lease.Lease, len(scopes))
	for _, sc := range scopes {
		id := sc.ID()
		rows, err := tx.QueryContext(ctx, leasesOfScope, id[:])
		leases, err := collectRows(rows, err, sqlread.ScanLease)
		if err != nil {
			return nil, err
		}
		if len(leases) > 0 {
			out[id] = leases
		}
	}
	return out, nil
}

// loadSessions loads the named sessions, and those of holders, of waiters and of the owners
// of idempotency records.
func loadSessions(ctx context.Context, tx querier, b store.Batch, l store.Loaded) (map[string]lease.Session, error) {
	ids := slices.Clone(b.Sessions)
	for _, leases := range l.Leases {
		for _, l := range leases {
			ids = append(ids, l.Session)
		}
	}
	for _, w := range l.Waiters {
		ids = append(ids, w.Session)
	}
	for _, r := range l.Keys {
		if r.State == idempotency.InProgress {
			ids = append(ids, r.Session)
		}
	}
	out := make(map[string]lease.Session, len(ids))
	get := func(query, arg string) error {
		rows, err := tx.QueryContext(ctx, query, arg)
		sessions, err := collectRows(rows, err, sqlread.ScanSession)
		for _, session := range sessions {
			out[session.ID] = session
		}
		return err
	}
	for _, id := range ids {
		if _, have := out[id]; have {
			continue
		}
		if err := get(sessionByID, id); err != nil {
			return nil, err
		}
	}
	for _, node := range b.Nodes {
		if err := get(sessionByNode, node); err != nil {
			return nil, err
		}
	}
	return out, nil
}

func (s *Store) saveChanges(ctx context.Context, tx writeTx, b store.Batch, l store.Loaded, c store.Changes) error {
	for _, rec := range c.Scopes {
		if _, err := tx.ExecContext(ctx, updateScope(), rowValues(sqlread.Scopes(), &rec)...); err != nil {
			return translateError(err)
		}
	}
	if err := putSessions(ctx, tx, c.Sessions); err != nil {
		return err
	}
	if err := putLeases(ctx, tx, c.Leases); err != nil {
		return err
	}
	for i, result := range c.Results {
		cmd := b.Commands[i]
		if _, old := l.Replayed[i]; old {
			return fmt.Errorf("store: command %s was decided twice", cmd.ID)
		}
		_, err := tx.ExecContext(ctx, updateResult, result, cmd.Principal, cmd.ID)
		if err != nil {
			return translateError(err)
		}
	}
	if err := s.putEvidence(ctx, tx, c.Evidence); err != nil {
		return err
	}
	if err := putReservations(ctx, tx, c.Reservations); err != nil {
		return err
	}
	if err := putWaiters(ctx, tx, l, c.Waiters); err != nil {
		return err
	}
	if err := putKeys(ctx, tx, c.Keys); err != nil {
		return err
	}
	return putAudit(ctx, tx, c.Audit)
}

// putSessions writes ended rows first: a node's new session may only follow
// the end of its former one.
func putSessions(ctx context.Context, tx writeTx, sessions []lease.Session) error {
	sorted := slices.Clone(sessions)
	slices.SortStableFunc(sorted, func(a, b lease.Session) int { return endedFirstRank(a) - endedFirstRank(b) })
	for _, session := range sorted {
		if _, err := tx.ExecContext(ctx, putSession(), rowValues(sqlread.Sessions(), &session)...); err != nil {
			return translateError(err)
		}
	}
	return nil
}

func endedFirstRank(s lease.Session) int {
	if s.End != lease.SessionOpen {
		return 0
	}
	return 1
}

// putLeases writes ended rows first, for the same reason.
func putLeases(ctx context.Context, tx writeTx, leases []lease.Lease) error {
	if len(leases) == 0 {
		return nil
	}
	for _, ended := range []bool{true, false} {
		for _, l := range leases {
			if (l.State == lease.Ended) != ended {
				continue
			}
			done, err := tx.ExecContext(ctx, putLease(), rowValues(sqlread.Leases(), &l)...)
			if err != nil {
				return translateError(err)
			}
			if n, err := done.RowsAffected(); err != nil || n != 1 { // the id is of another lease
				return fmt.Errorf("%w: lease id %s is taken", store.ErrConflict, l.ID)
			}
		}
	}
	return nil
}

func putAudit(ctx context.Context, tx writeTx, lines []lease.Audit) error {
	for _, a := range lines {
		if _, err := tx.ExecContext(ctx, insertAudit(), rowValues(sqlread.Audit(), &a)...); err != nil {
			return translateError(err)
		}
	}
	return nil
}

// querier is a transaction or the read pool.
type querier interface {
	QueryRowContext(ctx context.Context, query string, args ...any) *sql.Row
	QueryContext(ctx context.Context, query string, args ...any) (*sql.Rows, error)
}

// execWrite runs one statement as a transaction, and returns how many rows it has changed.
func (s *Store) execWrite(ctx context.Context, query string, args ...any) (int, error) {
	var n int64
	err := s.inWriteTx(ctx, func(ctx context.Context, tx writeTx) error {
		done, err := tx.ExecContext(ctx, query, args...)
		if err == nil {
			n, err = done.RowsAffected()
		}
		return translateError(err)
	})
	if err != nil {
		return 0, err
	}
	return int(n), nil
}
