package postgres

import (
	"bytes"
	"cmp"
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

// dataLossPage is how many scopes a data loss has in memory at a time.
const dataLossPage = 5000

// applyDataLoss makes the changes of a data loss to all scopes, leases and sessions, and adds the rest
// to writes. The caller holds the lock on the scopes, so only heartbeats can hold a session.
func (s *Store) applyDataLoss(ctx context.Context, conn *pgxpool.Conn, writes *pgx.Batch, st store.Standing, inc store.Incarnation, why string) error {
	var since time.Time
	for after, more := []byte{}, true; more; {
		l, err := loadDataLossPage(ctx, conn, after)
		if err != nil {
			return err
		}
		for id := range l.Scopes {
			if bytes.Compare(id[:], after) > 0 {
				after = id[:]
			}
		}
		if first := l.OpenCut(); since.IsZero() || !first.IsZero() && first.Before(since) {
			since = first
		}
		more, l.Now, l.Generation, l.Identity = len(l.Scopes) == dataLossPage, st.Now, st.Generation, st.Identity
		changes, err := inc.Forget(l, why)
		if err != nil {
			return err
		}
		page := &pgx.Batch{}
		s.queueWrites(page, store.Batch{}, l, changes)
		if err := conn.SendBatch(ctx, page).Close(); err != nil {
			return translateError(err)
		}
	}
	writes.Queue(`UPDATE node SET reported_at = NULL WHERE reported_at IS NOT NULL`)
	if !since.IsZero() {
		writes.Queue(`UPDATE session SET ended_at = $2 WHERE ended_at >= $1 AND ended_at < $2`, since, st.Now)
	}
	return nil
}

// loadDataLossPage loads the scopes after an id that were ever granted, and locks the sessions of their leases.
func loadDataLossPage(ctx context.Context, conn *pgxpool.Conn, after []byte) (store.Loaded, error) {
	const (
		page = ` FROM scope WHERE id > $1 AND epoch > 0 ORDER BY id LIMIT $2`
		held = ` FROM lease l WHERE l.state <> 'ended' AND l.scope_id = ANY(ARRAY(SELECT id` + page + `))`
	)
	p := &pgx.Batch{}
	p.Queue(`SELECT set_config('idle_in_transaction_session_timeout', '60s', true)`)
	p.Queue(`SELECT `+sqlread.RecordColumns+`, revision`+page, after, dataLossPage)
	p.Queue(`SELECT `+sqlread.LeaseColumns+held+` ORDER BY l.epoch`, after, dataLossPage)
	p.Queue(`SELECT `+sqlread.SessionColumns+` FROM session s WHERE s.id IN (SELECT l.session`+held+`) ORDER BY s.id FOR UPDATE OF s`, after, dataLossPage)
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

// PrepareSwitchover implements store.Store.
func (s *Store) PrepareSwitchover(ctx context.Context, nonce string) error {
	_, err := s.pool.Exec(ctx, `UPDATE authority SET switchover = $1, switchover_at = clock_timestamp()`, nonce)
	return translateError(err)
}
