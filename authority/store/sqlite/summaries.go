package sqlite

import (
	"context"
	"encoding/hex"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/authority/store/internal/sqlread"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
)

// lastLeases takes the ids of the scopes as a JSON list of hexadecimal texts. A query for each scope would
// cost far more than its few rows. CROSS JOIN fixes the order of the two loops.
const lastLeases = `SELECT ` + sqlread.LeaseColumns + ` FROM (SELECT DISTINCT unhex(value) AS id FROM json_each(?1)) wanted
	CROSS JOIN lease l ON l.id IN (SELECT id FROM lease WHERE scope_id = wanted.id ORDER BY epoch DESC LIMIT ?2)
	ORDER BY l.epoch DESC`

// LastLeases implements store.Store.
func (s *Store) LastLeases(ctx context.Context, scopes []scope.Scope, n int) (map[scope.Scope][]lease.Lease, error) {
	ids := make([]string, len(scopes))
	for i, sc := range scopes {
		id := sc.ID()
		ids[i] = hex.EncodeToString(id[:])
	}
	found, err := queryRows(ctx, s.read, sqlread.NewLeaseScanner(), lastLeases, toJSON(ids), n)
	out := make(map[scope.Scope][]lease.Lease, len(scopes))
	for _, l := range found {
		out[l.Scope] = append(out[l.Scope], l)
	}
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
