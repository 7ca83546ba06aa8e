package sqlite

import (
	"context"
	"database/sql"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/authority/store/internal/overwrite"
)

// renewals lets an idle store write less. The file and the restore marker both count the renewals, so that
// the next start notices an older copy. Renew skips that while the file does not change, because a copy
// then lacks nothing. The next change makes up for it before it is acknowledged.
type renewals struct {
	changes   atomic.Int64 // total_changes() after the last renewal that was not skipped
	hasFailed atomic.Bool  // a write transaction has failed since then
	skippedAt atomic.Int64 // the count of the file when a renewal was last skipped; 0: none was
	saved     atomic.Int64 // the count in the restore marker

	saving  sync.Mutex // held while the marker is written, so that its count never falls
	inPlace overwrite.Writer
}

// isOwed reports whether a copy that is older than a sweep can still have the count of the marker.
func (r *renewals) isOwed() bool {
	skippedAt := r.skippedAt.Load()
	return skippedAt != 0 && skippedAt >= r.saved.Load()
}

// Renew implements store.Store. It writes nothing if no write was made or has failed since the last renewal,
// and that is recent. It still waits for the one writer, so it stalls and fails when heartbeats do.
func (s *Store) Renew(ctx context.Context, inc store.Incarnation) (store.ReplicaStatus, error) {
	var st store.ReplicaStatus
	var count int64
	err := s.inUncountedTx(ctx, func(ctx context.Context, tx writeTx) error {
		var err error
		if st, err = readStatus(ctx, tx); err != nil {
			return err
		}
		st.Now = s.now()
		last, err := readLastRenewal(ctx, tx, inc.ID)
		st.Missing = errors.Is(err, sql.ErrNoRows)
		if st.Missing {
			return nil
		}
		if err != nil {
			return translateError(err)
		}
		isRecent := st.Now.Sub(last.at).Abs() < inc.Live/3
		if isRecent && s.isUnchangedSince(last) {
			s.renewals.skippedAt.Store(last.count)
			return nil
		}
		count, err = s.writeRenewal(ctx, tx, inc.ID, st.Now)
		return err
	})
	if err != nil {
		return store.ReplicaStatus{}, err
	}
	return st, s.saveRenewalCount(count)
}

// lastRenewal is what the file says of the renewals of one incarnation.
type lastRenewal struct {
	at      time.Time
	count   int64
	changes int64 // total_changes() now
}

func readLastRenewal(ctx context.Context, tx writeTx, id string) (last lastRenewal, _ error) {
	var at int64
	err := tx.QueryRowContext(ctx, `SELECT i.renewed_at, a.renewals, total_changes() FROM incarnation i, authority a WHERE i.id = ?`, id).
		Scan(&at, &last.count, &last.changes)
	last.at = fromMicros(at)
	return last, err
}

func (s *Store) isUnchangedSince(last lastRenewal) bool {
	r := &s.renewals
	return !r.hasFailed.Load() && last.changes == r.changes.Load() && last.count == r.saved.Load()
}

// writeRenewal returns the new count.
func (s *Store) writeRenewal(ctx context.Context, tx writeTx, id string, now time.Time) (int64, error) {
	if _, err := tx.ExecContext(ctx, `UPDATE incarnation SET renewed_at = ? WHERE id = ?`, toMicros(now), id); err != nil {
		return 0, translateError(err)
	}
	count, err := raiseRenewalCount(ctx, tx)
	if err != nil {
		return 0, err
	}
	changes, err := readTotalChanges(ctx, tx)
	s.renewals.changes.Store(changes)
	s.renewals.hasFailed.Store(false) // a commit that fails sets it again
	return count, err
}

// inWriteTx runs f in the one write transaction. If f changes the file after a skipped renewal, it also
// counts a renewal, and returns when the restore marker has that.
func (s *Store) inWriteTx(ctx context.Context, f func(context.Context, writeTx) error) error {
	var count int64
	err := s.inUncountedTx(ctx, func(ctx context.Context, tx writeTx) error {
		if !s.renewals.isOwed() {
			return f(ctx, tx)
		}
		before, err := readTotalChanges(ctx, tx)
		if err != nil {
			return err
		}
		if err := f(ctx, tx); err != nil {
			return err
		}
		after, err := readTotalChanges(ctx, tx)
		if err == nil && after != before {
			count, err = raiseRenewalCount(ctx, tx)
		}
		return err
	})
	if err == nil {
		_ = s.saveRenewalCount(count) // the change is committed, and the next Renew reports the failure
	}
	return err
}

// saveRenewalCount writes a committed count to the restore marker, unless that has it. 0 is no count.
func (s *Store) saveRenewalCount(count int64) error {
	if count == 0 {
		return nil
	}
	s.renewals.saving.Lock()
	defer s.renewals.saving.Unlock()
	last := s.lastMarker.Load()
	if last == nil || count <= s.renewals.saved.Load() {
		return nil
	}
	return s.saveMarker(markerFile{path: s.marker.path, inPlace: &s.renewals.inPlace}, *last, count)
}

func raiseRenewalCount(ctx context.Context, tx writeTx) (count int64, _ error) {
	err := tx.QueryRowContext(ctx, `UPDATE authority SET renewals = renewals + 1 RETURNING renewals`).Scan(&count)
	return count, translateError(err)
}

// readTotalChanges returns how many rows the writing connection has changed since it was opened.
func readTotalChanges(ctx context.Context, tx writeTx) (changes int64, _ error) {
	err := tx.QueryRowContext(ctx, `SELECT total_changes()`).Scan(&changes)
	return changes, translateError(err)
}
