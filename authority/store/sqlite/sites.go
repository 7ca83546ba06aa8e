package sqlite

import (
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/authority/store/internal/sqlread"
	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/rules/domain"
)

func (s *Store) ReadSites(ctx context.Context) (store.SiteRecords, error) {
	var r store.SiteRecords
	var incarnation, dataLossAt, longest int64
	var body, heard string
	err := s.read.QueryRowContext(ctx, `SELECT id, incarnation, generation, domains, cut_at, pausing, longest,
		coalesce((SELECT body FROM site_state WHERE version = domains), ''), (SELECT json_group_object(site, at) FROM site_heard) FROM authority`).
		Scan(&r.Identity.System, &incarnation, &r.Generation, &r.Domains, &dataLossAt, &r.Pausing, &longest, &body, &heard)
	if err != nil {
		return store.SiteRecords{}, translateError(err)
	}
	r.Now, r.Identity.Timeline = s.now(), strconv.FormatInt(incarnation, 10)
	r.DataLossAt, r.Longest = fromMicros(dataLossAt), time.Duration(longest)*time.Microsecond
	var times map[string]int64
	if err := json.Unmarshal([]byte(heard), &times); err != nil {
		return store.SiteRecords{}, fmt.Errorf("%w: decode the last contact with sites: %w", store.ErrUnavailable, err)
	}
	r.Heard = make(map[string]time.Time, len(times))
	for site, at := range times {
		r.Heard[site] = fromMicros(at)
	}
	r.State, err = store.DecodeSites(r.Domains, body)
	return r, err
}

func (s *Store) SaveSites(ctx context.Context, c store.SiteChange) error {
	body, err := store.EncodeSites(c.State)
	if err != nil {
		return err
	}
	return s.inWriteTx(ctx, func(ctx context.Context, tx writeTx) error {
		var version string
		err := tx.QueryRowContext(ctx, `UPDATE authority SET domains = ? WHERE domains = ? AND generation = ? RETURNING domains`,
			c.Version, c.Read.Domains, c.Read.Generation).Scan(&version)
		if err == sql.ErrNoRows {
			return store.ErrSitesChanged
		}
		if err == nil {
			_, err = tx.ExecContext(ctx, `DELETE FROM site_state`)
		}
		if err == nil {
			_, err = tx.ExecContext(ctx, `INSERT INTO site_state (version, body) VALUES (?, ?)`, version, body)
		}
		if err != nil {
			return translateError(err)
		}
		return putAudit(ctx, tx, c.Audit)
	})
}

// Attend implements store.Store. One process has the file, so nobody reads its mark. It still writes
// its row, because a disk that rejects writes must count as an unavailable database.
func (s *Store) Attend(ctx context.Context, replica string, _ domain.Mark) (store.Attendance, error) {
	var a store.Attendance
	err := s.inWriteTx(ctx, func(ctx context.Context, tx writeTx) error {
		err := tx.QueryRowContext(ctx, `UPDATE incarnation SET renewed_at = ? WHERE id = ?
			RETURNING (SELECT generation FROM authority), (SELECT domains FROM authority)`, toMicros(s.now()), replica).Scan(&a.Generation, &a.Domains)
		if err == sql.ErrNoRows {
			return store.ErrBehind
		}
		return translateError(err)
	})
	return a, err
}

func (s *Store) HeardFrom(ctx context.Context, site string) error {
	return s.inWriteTx(ctx, func(ctx context.Context, tx writeTx) error {
		_, err := tx.ExecContext(ctx, `INSERT INTO site_heard (site, at) VALUES (?, ?) ON CONFLICT (site) DO UPDATE SET at = excluded.at`, site, toMicros(s.now()))
		return translateError(err)
	})
}

const (
	raiseChangeCounter = `UPDATE change_counter SET seq = max(seq, (SELECT generation FROM authority) << ?) + ? RETURNING seq`
	assignPositions    = `UPDATE changed SET pending = 0, seq = ? + due.n
		FROM (SELECT id, row_number() OVER () AS n FROM (SELECT id FROM changed INDEXED BY changed_pending WHERE pending = 1 LIMIT ?)) due WHERE changed.id = due.id`
	changesAfter = sqlread.Changes + ` WHERE c.seq > ? ORDER BY c.seq LIMIT ?`
)

func (s *Store) ChangesAfter(ctx context.Context, after int64, limit int) (page store.ChangePage, err error) {
	err = s.inWriteTx(ctx, func(ctx context.Context, tx writeTx) error {
		head, assigned, err := assignPendingPositions(ctx, tx, limit)
		if err != nil {
			return translateError(err)
		}
		found, err := queryRows(ctx, tx, sqlread.ScanChange, changesAfter, after, limit)
		page = store.NewChangePage(found, limit, head, assigned == int64(limit))
		return err
	})
	if err != nil {
		return store.ChangePage{}, err
	}
	return page, nil
}

func assignPendingPositions(ctx context.Context, tx writeTx, limit int) (head, assigned int64, err error) {
	if err := tx.QueryRowContext(ctx, raiseChangeCounter, epoch.CounterBits, 1).Scan(&head); err != nil {
		return 0, 0, err
	}
	done, err := tx.ExecContext(ctx, assignPositions, head, limit)
	if err == nil {
		assigned, err = done.RowsAffected()
	}
	if err == nil {
		err = tx.QueryRowContext(ctx, raiseChangeCounter, epoch.CounterBits, assigned).Scan(&head)
	}
	return head, assigned, err
}

func (s *Store) ReadCopies(ctx context.Context) (version, text string, err error) {
	err = s.read.QueryRowContext(ctx, `SELECT version, body FROM site_copies`).Scan(&version, &text)
	return version, text, translateError(err)
}

func (s *Store) SaveCopies(ctx context.Context, read, version, text string) error {
	return s.inWriteTx(ctx, func(ctx context.Context, tx writeTx) error {
		err := tx.QueryRowContext(ctx, `UPDATE site_copies SET version = ?, body = ? WHERE version = ? RETURNING version`, version, text, read).Scan(&version)
		if errors.Is(err, sql.ErrNoRows) {
			return store.ErrCopiesChanged
		}
		return translateError(err)
	})
}
