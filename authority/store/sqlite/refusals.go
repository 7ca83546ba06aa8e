package sqlite

import (
	"context"
	"database/sql"
	"time"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/authority/store/internal/sqlread"
	"github.com/forgeyard/concurrency/shared/rules/refusal"
	"github.com/forgeyard/concurrency/shared/scope"
)

const (
	insertRefusal = `INSERT INTO refusal (id, scope, node, at, reason, turned_away, body) VALUES (?, ?, ?, ?, ?, ?, ?) ON CONFLICT DO NOTHING`
	countRefusal  = `INSERT INTO refusal_count (scope, minute, reason, at, requests) VALUES (?, ?, ?, ?, 1)
		ON CONFLICT DO UPDATE SET at = max(at, excluded.at), requests = requests + 1`
	trimRefusals = `DELETE FROM refusal WHERE rowid IN (SELECT rowid FROM refusal WHERE scope = ? AND node = ? ORDER BY at DESC, id DESC LIMIT -1 OFFSET ?)`
)

// PutRefusals implements store.Store. It encodes the records before it takes the one writer.
func (s *Store) PutRefusals(ctx context.Context, records []refusal.Record) error {
	bodies, sources := make([]string, len(records)), map[[2]string]bool{}
	for i, r := range records {
		bodies[i], sources[[2]string{r.Scope.String(), r.Job.Node}] = r.Encode(), true
	}
	return s.inWriteTx(ctx, func(ctx context.Context, tx writeTx) error {
		for i, r := range records {
			if err := putRefusal(ctx, tx, r, bodies[i]); err != nil {
				return translateError(err)
			}
		}
		for source := range sources {
			if _, err := tx.ExecContext(ctx, trimRefusals, source[0], source[1], store.RefusalsOfNode); err != nil {
				return translateError(err)
			}
		}
		return nil
	})
}

func putRefusal(ctx context.Context, tx writeTx, r refusal.Record, body string) error {
	done, err := tx.ExecContext(ctx, insertRefusal, r.ID(), r.Scope.String(), r.Job.Node, toMicros(r.At), string(r.Reason), r.TurnedAway(), body)
	if err != nil {
		return err
	}
	if n, err := done.RowsAffected(); err != nil || n == 0 || !r.TurnedAway() {
		return err
	}
	_, err = tx.ExecContext(ctx, countRefusal, r.Scope.String(), toMicros(r.At.Truncate(time.Minute)), string(r.Reason), toMicros(r.At))
	return err
}

func (s *Store) Refusal(ctx context.Context, id string) (*refusal.Record, error) {
	return sqlread.FirstOrNil(queryRows(ctx, s.read, sqlread.ScanRefusal, `SELECT body FROM refusal WHERE id = ?`, id))
}

func (s *Store) LatestRefusals(ctx context.Context, of store.Selection, limit int) ([]refusal.Record, error) {
	return s.readList(ctx, listDialect().Refusals(of, limit), sqlread.ScanRefusal)
}

func (s *Store) CountTurnedAway(ctx context.Context, since map[scope.Scope]time.Time) (map[scope.Scope]int, error) {
	out := map[scope.Scope]int{}
	err := inSnapshot(ctx, s.read, func(tx *sql.Tx) error {
		count, err := tx.PrepareContext(ctx, `SELECT coalesce(sum(requests), 0) FROM refusal_count WHERE scope = ? AND minute >= ? AND +at >= ?`)
		if err != nil {
			return translateError(err)
		}
		defer count.Close()
		for sc, at := range since {
			var n int
			if err := count.QueryRowContext(ctx, sc.String(), toMicros(at.Truncate(time.Minute)), toMicros(at)).Scan(&n); err != nil {
				return translateError(err)
			}
			if n > 0 {
				out[sc] = n
			}
		}
		return nil
	})
	return out, err
}

// PruneRefusals implements store.Store. It finds the last time to delete without the one writer.
func (s *Store) PruneRefusals(ctx context.Context, before time.Time, keep, limit int) (bool, error) {
	more := false
	for _, table := range []string{`refusal`, `refusal_count`} {
		var surplus int64
		err := s.read.QueryRowContext(ctx, `SELECT coalesce((SELECT at FROM `+table+` ORDER BY at DESC LIMIT 1 OFFSET ?), 0)`, keep).Scan(&surplus)
		if err != nil {
			return false, translateError(err)
		}
		n, err := s.execWrite(ctx, `DELETE FROM `+table+` WHERE rowid IN (SELECT rowid FROM `+table+` WHERE at <= ? ORDER BY at LIMIT ?)`,
			max(toMicros(before)-1, surplus), limit)
		if err != nil {
			return false, err
		}
		more = more || n == limit
	}
	return more, nil
}
