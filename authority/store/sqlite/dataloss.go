package sqlite

import (
	"context"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/authority/store/internal/sqlread"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
)

func (s *Store) ReadDataLoss(ctx context.Context) (*lease.DataLoss, error) {
	return readDataLoss(ctx, s.read)
}

func readDataLoss(ctx context.Context, q querier) (*lease.DataLoss, error) {
	d, err := sqlread.ScanDataLoss(decoder{q.QueryRowContext(ctx, sqlread.DataLossQuery)})
	return d, translateError(err)
}

func (s *Store) UpdateDataLoss(ctx context.Context, d lease.DataLoss) error {
	return s.inWriteTx(ctx, func(ctx context.Context, tx writeTx) error { return updateDataLoss(ctx, tx, d) })
}

func updateDataLoss(ctx context.Context, tx writeTx, d lease.DataLoss) error {
	_, err := tx.ExecContext(ctx, `UPDATE authority SET data_loss_at = cut_at, data_loss = ?2 WHERE cut_at = ?1`, toMicros(d.At), sqlread.EncodeDataLoss(d))
	return translateError(err)
}

// applyDataLoss writes the changes that a data loss makes to leases, sessions and the scopes that are not
// idle. st has the data loss before this one.
func (s *Store) applyDataLoss(ctx context.Context, tx writeTx, st store.ReplicaStatus, inc store.Incarnation, why string) (*lease.DataLoss, error) {
	l, err := loadForDataLoss(ctx, tx, st)
	if err != nil {
		return nil, err
	}
	since := store.EarliestOpenLoss(st.DataLoss, l.OpenDataLoss())
	var changes store.Changes
	if inc.Forget != nil {
		if changes, err = inc.Forget(l, why); err != nil {
			return nil, err
		}
	}
	if _, err := tx.ExecContext(ctx, `UPDATE node SET reported_at = 0`); err != nil {
		return nil, err
	}
	if err := s.saveChanges(ctx, tx, store.Batch{}, l, changes); err != nil {
		return nil, err
	}
	if !since.IsZero() {
		const postpone = `UPDATE session SET ended_at = ?2 WHERE ended_at >= ?1 AND ended_at < ?2`
		if _, err := tx.ExecContext(ctx, postpone, toMicros(since), toMicros(st.Now)); err != nil {
			return nil, err
		}
	}
	sites, err := sqlread.ScanSites(decoder{tx.QueryRowContext(ctx, sqlread.SitesQuery)})
	if err != nil {
		return nil, translateError(err)
	}
	loss := store.NewDataLoss(inc, st, since)
	store.DeferIdleScopes(loss, st.Generation, sites, why)
	return loss, updateDataLoss(ctx, tx, *loss)
}

const busyScopes = `SELECT ` + sqlread.RecordColumns + ` FROM scope WHERE id IN (` + sqlread.BusyScopeIDsQuery + `)`

// loadForDataLoss loads the scopes that are not idle, with their holders.
func loadForDataLoss(ctx context.Context, tx writeTx, st store.ReplicaStatus) (store.Loaded, error) {
	l := store.Loaded{
		Now:        st.Now,
		Generation: st.Generation,
		Identity:   st.Identity,
		Scopes:     map[scope.ID]lease.Record{},
		Leases:     map[scope.ID][]lease.Lease{},
	}
	rows, err := tx.QueryContext(ctx, busyScopes)
	records, err := collectRows(rows, err, sqlread.ScanRecord)
	if err != nil {
		return l, err
	}
	for _, r := range records {
		l.Scopes[r.Scope.ID()] = r
	}
	rows, err = tx.QueryContext(ctx, `SELECT `+sqlread.LeaseColumns+` FROM lease l WHERE l.state <> 'ended' ORDER BY l.epoch`)
	leases, err := collectRows(rows, err, sqlread.ScanLease)
	if err != nil {
		return l, err
	}
	for _, held := range leases {
		id := held.Scope.ID()
		l.Leases[id] = append(l.Leases[id], held)
	}
	l.Sessions, err = loadSessions(ctx, tx, store.Batch{}, l)
	return l, err
}

// PrepareSwitchover implements store.Store: one file has no timelines.
func (s *Store) PrepareSwitchover(context.Context, string) error { return store.ErrUnsupported }
