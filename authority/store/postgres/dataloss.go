package postgres

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/authority/store/internal/sqlread"
	"github.com/forgeyard/concurrency/shared/lease"
)

// dataLossTimeout bounds the handling of a data loss. It reads every scope that is not idle
// and every lease that has not ended, under a lock that blocks grants.
const dataLossTimeout = time.Minute

// dataLossPage is how many scopes a data loss has in memory at a time.
const dataLossPage = 5000

const updateDataLoss = `UPDATE authority SET data_loss_at = cut_at, data_loss = $2 WHERE cut_at = $1`

func (s *Store) ReadDataLoss(ctx context.Context) (*lease.DataLoss, error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	return readDataLoss(s.pool.QueryRow(ctx, sqlread.DataLossQuery))
}

func readDataLoss(row pgx.Row) (*lease.DataLoss, error) {
	d, err := sqlread.ScanDataLoss(decoder{row})
	return d, translateError(err)
}

func (s *Store) UpdateDataLoss(ctx context.Context, d lease.DataLoss) error {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	_, err := s.pool.Exec(ctx, updateDataLoss, d.At, sqlread.EncodeDataLoss(d))
	return translateError(err)
}

// applyDataLoss makes the changes of a data loss to leases and the scopes that are not idle, and adds the
// rest to writes. st has the data loss before this one.
func (s *Store) applyDataLoss(ctx context.Context, conn *pgxpool.Conn, writes *pgx.Batch, st store.ReplicaStatus, inc store.Incarnation, why string) (*lease.DataLoss, error) {
	openLossAt, err := s.forgetScopes(ctx, conn, st, inc, why)
	if err != nil {
		return nil, err
	}
	sites, err := sqlread.ScanSites(decoder{conn.QueryRow(ctx, sqlread.SitesQuery)})
	if err != nil {
		return nil, translateError(err)
	}
	since := store.EarliestOpenLoss(st.DataLoss, openLossAt)
	loss := store.NewDataLoss(inc, st, since)
	store.DeferIdleScopes(loss, st.Generation, sites, why)
	writes.Queue(updateDataLoss, loss.At, sqlread.EncodeDataLoss(*loss))
	writes.Queue(`UPDATE node SET reported_at = NULL WHERE reported_at IS NOT NULL`)
	if !since.IsZero() {
		writes.Queue(`UPDATE session SET ended_at = $2 WHERE ended_at >= $1 AND ended_at < $2`, since, st.Now)
	}
	return loss, nil
}

// forgetScopes writes what inc.Forget decides, and returns the earliest OpenDataLoss. The caller holds the lock
// on the scopes, so only heartbeats can hold a session.
func (s *Store) forgetScopes(ctx context.Context, conn *pgxpool.Conn, st store.ReplicaStatus, inc store.Incarnation, why string) (since time.Time, _ error) {
	if inc.Forget == nil {
		return since, nil
	}
	rows, _ := conn.Query(ctx, sqlread.BusyScopeIDsQuery) // its error is that of the rows
	ids, err := pgx.CollectRows(rows, pgx.RowTo[[]byte])
	if err != nil {
		return since, translateError(err)
	}
	for part := range slices.Chunk(ids, dataLossPage) {
		l, err := loadDataLossPage(ctx, conn, part)
		if err != nil {
			return since, err
		}
		if first := l.OpenDataLoss(); since.IsZero() || !first.IsZero() && first.Before(since) {
			since = first
		}
		l.Now = st.Now
		l.Generation = st.Generation
		l.Identity = st.Identity
		changes, err := inc.Forget(l, why)
		if err != nil {
			return since, err
		}
		page := &pgx.Batch{}
		s.queueWrites(page, store.Batch{}, l, changes)
		if err := conn.SendBatch(ctx, page).Close(); err != nil {
			return since, translateError(err)
		}
	}
	return since, nil
}

// loadDataLossPage loads scopes by their ids, and locks the sessions of their leases.
func loadDataLossPage(ctx context.Context, conn *pgxpool.Conn, ids [][]byte) (store.Loaded, error) {
	const held = ` FROM lease l WHERE l.state <> 'ended' AND l.scope_id = ANY($1)`
	p := &pgx.Batch{}
	p.Queue(`SELECT set_config('idle_in_transaction_session_timeout', '60s', true)`)
	p.Queue(`SELECT `+sqlread.RecordColumns+`, revision FROM scope WHERE id = ANY($1)`, ids)
	p.Queue(`SELECT `+sqlread.LeaseColumns+held+` ORDER BY l.epoch`, ids)
	p.Queue(`SELECT `+sqlread.SessionColumns+` FROM session s WHERE s.id IN (SELECT l.session`+held+`) ORDER BY s.id FOR UPDATE OF s`, ids)
	results := conn.SendBatch(ctx, p)
	l, err := readDataLossRecords(results)
	return l, cmp.Or(err, translateError(results.Close()))
}

func readDataLossRecords(r pgx.BatchResults) (store.Loaded, error) {
	var l pendingLoad
	if _, err := r.Exec(); err != nil {
		return l.Loaded, translateError(err)
	}
	if err := l.readScopesAndLeases(r); err != nil {
		return l.Loaded, err
	}
	err := readSessions(r, &l.Loaded)
	return l.Loaded, err
}

func (s *Store) PrepareSwitchover(ctx context.Context, nonce string) error {
	_, err := s.pool.Exec(ctx, `UPDATE authority SET switchover = $1, switchover_at = clock_timestamp()`, nonce)
	return translateError(err)
}
