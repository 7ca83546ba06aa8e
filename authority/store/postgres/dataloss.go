package postgres

import (
	"context"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/authority/store/internal/sqlread"
)

// dataLossTimeout bounds the handling of a data loss. It reads every scope that was ever granted
// and every lease that has not ended, under a lock that blocks grants.
const dataLossTimeout = time.Minute

// queueDataLossWrites adds the changes that a data loss makes to all scopes, leases and sessions.
// The caller holds the lock on the scopes. Sessions are locked in the usual order.
func (s *Store) queueDataLossWrites(ctx context.Context, conn *pgxpool.Conn, writes *pgx.Batch, st store.Standing, inc store.Incarnation, why string) error {
	p := &pgx.Batch{}
	p.Queue(`SELECT set_config('idle_in_transaction_session_timeout', '60s', true)`)
	p.Queue(`SELECT ` + sqlread.RecordColumns + `, revision FROM scope WHERE epoch > 0`)
	p.Queue(`SELECT ` + sqlread.LeaseColumns + ` FROM lease l WHERE l.state <> 'ended' ORDER BY l.epoch`)
	p.Queue(`SELECT ` + sqlread.SessionColumns + ` FROM session s
		WHERE s.id IN (SELECT l.session FROM lease l WHERE l.state <> 'ended') ORDER BY s.id FOR UPDATE OF s`)
	results := conn.SendBatch(ctx, p)
	l, err := readDataLossRecords(results)
	if closeErr := results.Close(); err == nil {
		err = translateError(closeErr)
	}
	if err != nil {
		return err
	}
	l.Now, l.Generation, l.Identity = st.Now, st.Generation, st.Identity
	changes, err := inc.Forget(l, why)
	if err != nil {
		return err
	}
	s.queueWrites(writes, store.Batch{}, l, changes)
	writes.Queue(`UPDATE node SET reported_at = NULL WHERE reported_at IS NOT NULL`)
	if since := l.OpenCut(); !since.IsZero() {
		writes.Queue(`UPDATE session SET ended_at = $2 WHERE ended_at >= $1 AND ended_at < $2`, since, st.Now)
	}
	return nil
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

// PrepareSwitchover implements store.Store.
func (s *Store) PrepareSwitchover(ctx context.Context, nonce string) error {
	_, err := s.pool.Exec(ctx, `UPDATE authority SET switchover = $1, switchover_at = clock_timestamp()`, nonce)
	return translateError(err)
}
