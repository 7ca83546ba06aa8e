package postgres

import (
	"cmp"
	"context"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/authority/store/internal/sqlread"
	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/rules/domain"
)

const sitesQuery = `SELECT ` + statusColumns + `, a.cut_at, a.pausing, coalesce((SELECT body FROM site_state WHERE version = a.domains), ''),
	ARRAY(SELECT site FROM site_heard ORDER BY site), ARRAY(SELECT at FROM site_heard ORDER BY site),
	$1 <> '' AND NOT EXISTS (SELECT 1 FROM incarnation WHERE id = $1 AND commits >= $2) FROM authority a`

func (s *Store) ReadSites(ctx context.Context) (store.SiteRecords, error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	mine := s.self.currentRow()
	r := store.SiteRecords{Heard: map[string]time.Time{}}
	var body string
	var sites []string
	var times []time.Time
	rows, _ := s.pool.Query(ctx, sitesQuery, mine.replica, mine.commits) // its error is that of the rows
	_, err := pgx.CollectOneRow(rows, func(row pgx.CollectableRow) (bool, error) {
		return true, scanStatusInto(decoder{row}, &r.ReplicaStatus, &r.DataLossAt, &r.Pausing, &body, &sites, &times, &r.Behind)
	})
	switch {
	case err != nil:
		return store.SiteRecords{}, translateError(err)
	case r.Behind:
		return store.SiteRecords{}, store.ErrBehind
	}
	for i, site := range sites {
		r.Heard[site] = times[i].UTC()
	}
	r.State, err = store.DecodeSites(r.Domains, body)
	return r, err
}

// SaveSites implements store.Store. It counts as a commit of this replica, so that a restore which
// undoes it is noticed.
func (s *Store) SaveSites(ctx context.Context, c store.SiteChange) error {
	body, err := store.EncodeSites(c.State)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), dataLossTimeout)
	defer cancel()
	return s.retryTableLock(ctx, func() error { return s.commitSites(ctx, c, body) })
}

func (s *Store) commitSites(ctx context.Context, c store.SiteChange, body string) error {
	mine := s.self.currentRow()
	err := s.inTransaction(ctx, func(conn *pgxpool.Conn) (*pgx.Batch, error) {
		found, err := s.lockSites(ctx, conn, mine)
		switch {
		case err != nil:
			return nil, err
		case found.commits == 0 && mine.replica != "":
			return nil, store.ErrBehind
		case found.Domains != c.Read.Domains || found.Generation != c.Read.Generation || found.Identity != c.Read.Identity:
			return nil, store.ErrSitesChanged
		}
		mine.commits = found.commits
		w := &pgx.Batch{}
		w.Queue(`UPDATE authority SET domains = $1`, c.Version)
		w.Queue(`DELETE FROM site_state`)
		w.Queue(`INSERT INTO site_state (version, body) VALUES ($1, $2)`, c.Version, body)
		s.queueWrites(w, store.Batch{}, store.Loaded{}, store.Changes{Audit: c.Audit})
		return w, nil
	})
	if err == nil {
		s.self.recordCommit(mine)
		s.cache.invalidate()
	}
	return err
}

// lockSites begins a transaction with the same lock as a raise of the generation, and then reads
// the replica status (FC-94).
func (s *Store) lockSites(ctx context.Context, conn *pgxpool.Conn, mine replicaRow) (countedStatus, error) {
	p := &pgx.Batch{}
	p.Queue(beginReadCommitted)
	p.Queue(s.txSettings)
	queueScopeTableLock(p)
	p.Queue(countingQuery, mine.replica, mine.commits)
	results := conn.SendBatch(ctx, p)
	defer results.Close()
	for range p.Len() - 1 {
		if _, err := results.Exec(); err != nil {
			return countedStatus{}, translateError(err)
		}
	}
	found, err := readCountedStatus(results)
	return found, cmp.Or(err, translateError(results.Close()))
}

func (s *Store) Attend(ctx context.Context, replica string, m domain.Mark) (store.Attendance, error) {
	ctx, cancel := context.WithTimeout(ctx, domain.InFor)
	defer cancel()
	var a store.Attendance
	var missing bool
	p := &pgx.Batch{}
	p.Queue(`UPDATE incarnation SET is_in = $2, renewals = greatest(renewals, $3), attended_at = clock_timestamp() WHERE id = $1`, replica, m.In, int64(m.Renewals))
	p.Queue(`SELECT generation, domains, NOT EXISTS (SELECT 1 FROM incarnation WHERE id = $1) FROM authority`, replica).
		QueryRow(func(r pgx.Row) error { return r.Scan(&a.Generation, &a.Domains, &missing) })
	p.Queue(`SELECT id, is_in, renewals, attended_at IS NOT NULL, clock_timestamp() - coalesce(attended_at, renewed_at) FROM incarnation WHERE id <> $1 ORDER BY id`, replica).
		Query(func(rows pgx.Rows) error {
			var o domain.Other
			var attended bool
			_, err := pgx.ForEachRow(rows, []any{&o.ID, &o.In, &o.Renewals, &attended, &o.Age}, func() error {
				a.Add(o, attended)
				return nil
			})
			return err
		})
	if err := s.pool.SendBatch(ctx, p).Close(); err != nil {
		return store.Attendance{}, translateCommitError(err)
	}
	if missing {
		return store.Attendance{}, store.ErrBehind
	}
	return a, nil
}

func (s *Store) HeardFrom(ctx context.Context, site string) error {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	_, err := s.pool.Exec(ctx, `INSERT INTO site_heard (site, at) VALUES ($1, clock_timestamp()) ON CONFLICT (site) DO UPDATE SET at = excluded.at`, site)
	return translateError(err)
}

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

func (s *Store) ReadCopies(ctx context.Context) (version, text string, err error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	err = s.pool.QueryRow(ctx, `SELECT version, body FROM site_copies`).Scan(&version, &text)
	return version, text, translateError(err)
}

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
