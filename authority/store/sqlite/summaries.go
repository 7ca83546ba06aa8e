package sqlite

import (
	"context"
	"database/sql"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/authority/store/internal/sqlread"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
)

// LastLeases implements store.Store.
func (s *Store) LastLeases(ctx context.Context, scopes []scope.Scope, n int) (map[scope.Scope][]lease.Lease, error) {
	out := make(map[scope.Scope][]lease.Lease, len(scopes))
	err := s.inSnapshot(ctx, func(tx *sql.Tx) error {
		last, err := tx.PrepareContext(ctx, `SELECT `+sqlread.LeaseColumns+` FROM lease l WHERE l.scope_id = ? ORDER BY l.epoch DESC LIMIT ?`)
		if err != nil {
			return translateError(err)
		}
		defer last.Close()
		for _, sc := range scopes {
			id := sc.ID()
			rows, err := last.QueryContext(ctx, id[:], n)
			if out[sc], err = collectRows(rows, err, sqlread.ScanLease); err != nil {
				return err
			}
		}
		return nil
	})
	return out, err
}

// OpenEffects implements store.Store.
func (s *Store) OpenEffects(ctx context.Context) ([]lease.Evidence, error) {
	return queryRows(ctx, s.read, sqlread.ScanEvidence, `SELECT `+sqlread.EffectColumns+` FROM effect e WHERE e.certainty < 2
		AND e.lease IN (SELECT id FROM lease WHERE unsettled UNION ALL SELECT id FROM lease WHERE state <> 'ended') ORDER BY +e.id`)
}

// FindScopes implements store.Store.
func (s *Store) FindScopes(ctx context.Context, of store.Selection, text string, limit int) ([]lease.Record, int, error) {
	rows, all := listDialect().Scopes(sqlread.RecordColumns, of, text, limit)
	found, err := readList(ctx, s, rows, sqlread.ScanRecord)
	if err != nil || len(found) < limit {
		return found, len(found), err
	}
	total, err := s.queryCount(ctx, all)
	return found, total, err
}

// Ordinals implements store.Store.
func (s *Store) Ordinals(ctx context.Context, of store.Selection, after scope.ID, limit int) ([]lease.Record, error) {
	return readList(ctx, s, listDialect().Ordinals(sqlread.RecordColumns, of, after, limit), sqlread.ScanRecord)
}

// EffectsUnder implements store.Store.
func (s *Store) EffectsUnder(ctx context.Context, l lease.Lease, limit int) ([]lease.Evidence, error) {
	return queryRows(ctx, s.read, sqlread.ScanEvidence, `SELECT `+sqlread.EffectColumns+` FROM effect e WHERE e.lease = ? ORDER BY e.certainty >= 2, e.id DESC LIMIT ?`, l.ID, limit)
}
