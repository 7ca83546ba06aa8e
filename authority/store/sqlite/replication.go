package sqlite

import (
	"context"
	"database/sql"
	"errors"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/authority/store/internal/sqlread"
	"github.com/forgeyard/concurrency/shared/epoch"
)

const (
	raiseChangeCounter = `UPDATE change_counter SET seq = max(seq, (SELECT generation FROM authority) << ?) + ? RETURNING seq`
	assignPositions    = `UPDATE changed SET pending = 0, seq = ? + due.n
		FROM (SELECT id, row_number() OVER () AS n FROM (SELECT id FROM changed INDEXED BY changed_pending WHERE pending = 1 LIMIT ?)) due WHERE changed.id = due.id`
	changesAfter = sqlread.Changes + ` WHERE c.seq > ? ORDER BY c.seq LIMIT ?`
)

// ChangesAfter implements store.Replication.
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

// ReadCopies implements store.Replication.
func (s *Store) ReadCopies(ctx context.Context) (version, text string, err error) {
	err = s.read.QueryRowContext(ctx, `SELECT version, body FROM site_copies`).Scan(&version, &text)
	return version, text, translateError(err)
}

// SaveCopies implements store.Replication.
func (s *Store) SaveCopies(ctx context.Context, read, version, text string) error {
	return s.inWriteTx(ctx, func(ctx context.Context, tx writeTx) error {
		err := tx.QueryRowContext(ctx, `UPDATE site_copies SET version = ?, body = ? WHERE version = ? RETURNING version`, version, text, read).Scan(&version)
		if errors.Is(err, sql.ErrNoRows) {
			return store.ErrCopiesChanged
		}
		return translateError(err)
	})
}
