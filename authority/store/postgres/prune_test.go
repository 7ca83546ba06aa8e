package postgres

import (
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/store"
)

// agedHistory completes history. One row in 100 is two hours old.
const agedHistory = history + `;
	CREATE TEMP VIEW aged AS SELECT id, now() - CASE WHEN i % 100 = 1 THEN interval '2h' ELSE interval '0' END AS at FROM n;
	UPDATE lease l SET ended_at = a.at FROM aged a WHERE a.id = l.id AND l.state = 'ended';
	UPDATE waiter w SET ended_at = a.at FROM aged a WHERE a.id = w.id AND w.state = 'left';
	UPDATE reservation r SET ended_at = a.at FROM aged a WHERE a.id = r.id AND r.state = 'released';
	UPDATE idempotency i SET keep_until = a.at + interval '1h' FROM aged a WHERE sha256(a.id::bytea) = i.id;
	INSERT INTO command SELECT 'n', id, '', '', at FROM aged;
	INSERT INTO audit (at, actor, action, scope, lease, node, epoch, reason) SELECT at, '', '', '', '', '', 0, '' FROM aged;
	INSERT INTO effect SELECT id, id, '', '', 0, '', '', '', '', '', '', 0, '', 0, NULL, NULL, at, '', '', '' FROM aged;
	INSERT INTO session SELECT id, id, '{acme}', id, '', 0, 0, '15s', at, at, 0, 0, 0, at, 'closed' FROM aged;
	INSERT INTO join_token SELECT id::bytea, '{acme}', 0, at FROM aged;
	INSERT INTO node (name, tenants, state, reason, changed_by, issuer, one_job, seen_at) SELECT id, '{acme}', 'admitted', '', '', '', true, at FROM aged;
	ANALYZE`

func keepForAnHour() store.Retention {
	return store.Retention{Commands: time.Hour, Ended: time.Hour, Audit: time.Hour, Transient: time.Hour, Machines: time.Hour}
}

func TestPrune_ReadsNoYoungRows(t *testing.T) {
	t.Parallel()
	conn := connectToMigrated(t)
	_, err := conn.Exec(t.Context(), agedHistory)
	require.NoError(t, err)
	for _, rule := range listPruneRules(keepForAnHour()) {
		var plans []struct{ Plan step }
		query := `EXPLAIN (ANALYZE, FORMAT JSON) ` + rule.buildDelete()
		require.NoError(t, conn.QueryRow(t.Context(), query, rule.listArguments(time.Time{}, 512)...).Scan(&plans), query)
		require.Less(t, plans[0].Plan.read(), 500.0, query)
	}
}

func TestPrune_TwoReplicasDeleteDifferentRows(t *testing.T) {
	t.Parallel()
	first := connectToMigrated(t)
	_, err := first.Exec(t.Context(), agedHistory+`; COMMIT; BEGIN`)
	require.NoError(t, err)
	second, err := pgx.ConnectConfig(t.Context(), first.Config())
	require.NoError(t, err)
	defer second.Close(t.Context())
	_, err = second.Exec(t.Context(), `SET lock_timeout = '1min'`)
	require.NoError(t, err)
	for _, rule := range listPruneRules(keepForAnHour())[:10] { // the other rules are for nodes too
		for _, conn := range []*pgx.Conn{first, second} {
			tag, err := conn.Exec(t.Context(), rule.buildDelete(), rule.listArguments(time.Time{}, 20)...)
			require.NoError(t, err, rule.table)
			require.EqualValues(t, 20, tag.RowsAffected(), rule.table)
		}
	}
}
