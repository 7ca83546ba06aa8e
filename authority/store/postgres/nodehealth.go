package postgres

import (
	"context"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/authority/store/internal/sqlread"
)

// healthRow is the health of the node under a key.
type healthRow struct {
	key     string
	tenants []string
	health  string
}

// putHealth fails when a row is locked. If it waited, it could deadlock with the handling of a data loss,
// which updates every node.
const putHealth = `WITH locked AS (
		SELECT t.* FROM unnest($1::text[], $2::text[]) AS t(name, health) JOIN node n USING (name) FOR NO KEY UPDATE OF n NOWAIT)
	UPDATE node n SET health = locked.health FROM locked WHERE n.name = locked.name`

// ReportHealth implements store.Fleet. It holds no lock between its read and its write, so that a
// registration never waits for it. A node reports to one replica at a time.
func (s *Store) ReportHealth(ctx context.Context, reports []store.HealthReport) error {
	var keys []string
	of := make(map[string]store.HealthReport, len(reports))
	for _, r := range reports {
		key := store.NodeKey(r.Node, r.Tenants)
		keys, of[key] = append(keys, r.Node, key), r
	}
	rows, err := s.pool.Query(ctx, `SELECT name, tenants, health FROM node WHERE name = ANY($1::text[])`, keys)
	found, err := collectRows(rows, err, func(r sqlread.Row) (h healthRow, err error) {
		err = r.Decode(&h.key, &h.tenants, &h.health)
		return h, err
	})
	if err != nil {
		return err
	}
	var names, texts []string
	for _, row := range found {
		if r, ok := of[store.NodeKey(store.NodeNamed(row.key), row.tenants)]; ok {
			names, texts = append(names, row.key), append(texts, store.EncodeHealth(store.DecodeHealth(row.health).Merge(r.Report, r.At)))
		}
	}
	_, err = s.pool.Exec(ctx, putHealth, names, texts)
	return translateError(err)
}
