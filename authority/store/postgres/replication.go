package postgres

import (
	"context"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/authority/store/internal/sqlread"
	"github.com/forgeyard/concurrency/shared/epoch"
)

// raiseChangeCounter also takes the lock that lets one reader at a time assign positions.
const raiseChangeCounter = `UPDATE change_counter SET seq = greatest(seq, (SELECT generation FROM authority WHERE one)::bigint << $1::integer) + 1 WHERE one`

// assignPositions returns the head, and whether pending rows are left. It skips a row that a writer
// has locked, because waiting for one while it holds others could deadlock.
const assignPositions = `WITH due AS (SELECT id FROM changed WHERE pending ORDER BY id LIMIT $1::bigint),
	locked AS (SELECT id FROM changed WHERE id = ANY(ARRAY(SELECT id FROM due)) FOR UPDATE SKIP LOCKED),
	ids AS (SELECT ARRAY(SELECT id FROM locked ORDER BY id) AS list),
	numbered AS (INSERT INTO changed (id, seq) SELECT t.id, k.seq + t.n FROM ids, unnest(list) WITH ORDINALITY AS t(id, n), change_counter k WHERE k.one
		ON CONFLICT (id) DO UPDATE SET pending = false, seq = excluded.seq)
	UPDATE change_counter SET seq = seq + cardinality(list) FROM ids WHERE one
	RETURNING seq, cardinality(list) = $1::bigint OR cardinality(list) < (SELECT count(*) FROM due)`

const changesAfter = sqlread.Changes + ` WHERE c.seq > 0 AND c.seq > $1 ORDER BY c.seq LIMIT $2`

// ChangesAfter implements store.Replication.
func (s *Store) ChangesAfter(ctx context.Context, after int64, limit int) (store.ChangePage, error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	var found []store.ChangedRecord
	var head int64
	var backlog bool
	err := s.inTransaction(ctx, func(conn *pgxpool.Conn) (*pgx.Batch, error) {
		p := &pgx.Batch{}
		p.Queue(beginReadCommitted)
		p.Queue(s.txSettings)
		p.Queue(raiseChangeCounter, epoch.CounterBits)
		p.Queue(assignPositions, limit).QueryRow(func(r pgx.Row) error { return r.Scan(&head, &backlog) })
		p.Queue(changesAfter, after, limit).Query(func(rows pgx.Rows) (err error) {
			found, err = collectRows(rows, nil, sqlread.ScanChange)
			return err
		})
		return &pgx.Batch{}, translateError(conn.SendBatch(ctx, p).Close())
	})
	if err != nil {
		return store.ChangePage{}, err
	}
	return store.NewChangePage(found, limit, head, backlog), nil
}

// ReadCopies implements store.Replication.
func (s *Store) ReadCopies(ctx context.Context) (version, text string, err error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	err = s.pool.QueryRow(ctx, `SELECT version, body FROM site_copies`).Scan(&version, &text)
	return version, text, translateError(err)
}

// SaveCopies implements store.Replication.
func (s *Store) SaveCopies(ctx context.Context, read, version, text string) error {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	done, err := s.pool.Exec(ctx, `UPDATE site_copies SET version = $2, body = $3 WHERE version = $1`, read, version, text)
	if err != nil {
		return translateCommitError(err)
	}
	if done.RowsAffected() == 0 {
		return store.ErrCopiesChanged
	}
	return nil
}
