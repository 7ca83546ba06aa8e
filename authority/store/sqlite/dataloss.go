package sqlite

import (
	"context"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/authority/store/internal/sqlread"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
)

// applyDataLoss writes the changes that a data loss makes to all scopes, leases and sessions.
func (s *Store) applyDataLoss(ctx context.Context, tx writeTx, st store.Standing, inc store.Incarnation, why string) error {
	l := store.Loaded{
		Now: st.Now, Generation: st.Generation, Identity: st.Identity,
		Scopes: map[scope.ID]lease.Record{}, Leases: map[scope.ID][]lease.Lease{},
	}
	rows, err := tx.QueryContext(ctx, `SELECT `+sqlread.RecordColumns+` FROM scope WHERE epoch > 0`)
	records, err := collectRows(rows, err, sqlread.ScanRecord)
	if err != nil {
		return err
	}
	for _, r := range records {
		l.Scopes[r.Scope.ID()] = r
	}
	rows, err = tx.QueryContext(ctx, `SELECT `+sqlread.LeaseColumns+` FROM lease l WHERE l.state <> 'ended' ORDER BY l.epoch`)
	leases, err := collectRows(rows, err, sqlread.ScanLease)
	if err != nil {
		return err
	}
	for _, held := range leases {
		id := held.Scope.ID()
		l.Leases[id] = append(l.Leases[id], held)
	}
	if l.Sessions, err = loadSessions(ctx, tx, store.Batch{}, l); err != nil {
		return err
	}
	changes, err := inc.Forget(l, why)
	if err != nil {
		return err
	}
	if _, err := tx.ExecContext(ctx, `UPDATE node SET reported_at = 0`); err != nil {
		return err
	}
	since := l.OpenCut()
	if err := s.saveChanges(ctx, tx, store.Batch{}, l, changes); err != nil || since.IsZero() {
		return err
	}
	_, err = tx.ExecContext(ctx, `UPDATE session SET ended_at = ?2 WHERE ended_at >= ?1 AND ended_at < ?2`, toMicros(since), toMicros(st.Now))
	return err
}

// PrepareSwitchover implements store.Store: one file has no timelines.
func (s *Store) PrepareSwitchover(context.Context, string) error { return store.ErrUnsupported }
