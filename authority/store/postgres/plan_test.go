package postgres

import (
	"context"
	"fmt"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/store/internal/sqlread"
	"github.com/forgeyard/concurrency/authority/store/storetest"
	"github.com/forgeyard/concurrency/shared/testkit/pgtest"
)

// history is 5,000 rows of each kind on 500 scopes. One in 250 has not ended.
const history = `
	INSERT INTO scope (id, name, epoch, state, reason) SELECT sha256(i::text::bytea), 'acme/custom:' || i, 0, 'open', '' FROM generate_series(0, 499) i;
	CREATE TEMP VIEW n AS SELECT i, i::text AS id, sha256((i % 500)::text::bytea) AS scope_id, i % 250 = 0 AS alive FROM generate_series(1, 5000) i;
	INSERT INTO lease (id, scope_id, scope, slots, exclusive, holder_kind, holder_id, session, node, epoch, purpose, state, acquired_at, claim_by,
		drain_generation, drain_version, end_reason, ended_by, end_detail, unknown_effects)
	SELECT id, scope_id, 'acme/custom:x', '{}', false, 'run', 'web', 's', 'n', i, 'work', CASE WHEN alive THEN 'live' ELSE 'ended' END, now(), now(), 0, 0, '', '', '', 0 FROM n;
	INSERT INTO waiter SELECT id, 's', 'n', '/acme/', '', false, now(), CASE WHEN alive THEN 'waiting' ELSE 'left' END, NULL, '{}' FROM n;
	INSERT INTO place SELECT id, scope_id, CASE WHEN alive THEN 'next' ELSE 'past' END, now(), now(), 's' FROM n;
	INSERT INTO reservation SELECT id, 'units', 'acme', scope_id, 'acme/custom:x', '', '', '', 1, false, now(), NULL,
		CASE WHEN alive THEN 'active' ELSE 'released' END, '', NULL, '', '' FROM n;
	INSERT INTO idempotency (id, state) SELECT sha256(id::bytea), CASE WHEN alive THEN 'unknown' ELSE 'succeeded' END FROM n;
	ANALYZE`

// step is a node of a plan that was run.
type step struct {
	Table   string  `json:"Relation Name"`
	Rows    float64 `json:"Actual Rows"`
	Removed float64 `json:"Rows Removed by Filter"`
	Unequal float64 `json:"Rows Removed by Join Filter"`
	Loops   float64 `json:"Actual Loops"`
	Plans   []step
}

// read is how many rows the plan has read of tables that keep a history.
func (s step) read() (rows float64) {
	if s.Table != "" && s.Table != "scope" {
		rows = (s.Rows + s.Removed) * s.Loops
	}
	for _, below := range s.Plans {
		rows += below.read()
	}
	return rows
}

// compared is how many pairs of rows the plan has compared in vain.
func (s step) compared() float64 {
	pairs := s.Unequal * s.Loops
	for _, below := range s.Plans {
		pairs += below.compared()
	}
	return pairs
}

func connectToMigrated(t *testing.T) *pgx.Conn {
	t.Helper()
	url := pgtest.Migrated(t, Migrate)
	conn, err := pgx.Connect(t.Context(), url)
	require.NoError(t, err)
	t.Cleanup(func() { conn.Close(context.Background()) })
	return conn
}

func TestAHeartbeatCostsNoMoreInALargeBatch(t *testing.T) {
	t.Parallel()
	conn := connectToMigrated(t)
	_, err := conn.Exec(t.Context(), `
		INSERT INTO session SELECT i, i, '{acme}', i, '', 0, 0, '15s', now(), now(), 0, 0, 0, NULL, '' FROM generate_series(1, 10000) i;
		ANALYZE; BEGIN; `+fmt.Sprintf(txSettingsFormat, 0)+`; PREPARE renew AS `+renewSkipping)
	require.NoError(t, err)
	const batch = 500
	var numbers string
	require.NoError(t, conn.QueryRow(t.Context(), `SELECT quote_literal(array_agg(i)) FROM generate_series(1, $1::integer) i`, batch).Scan(&numbers))
	var plans []struct{ Plan step }
	query := fmt.Sprintf(`EXPLAIN (ANALYZE, FORMAT JSON) EXECUTE renew(%[1]s, %[1]s, %[1]s, %[1]s, array_fill('epoch'::timestamptz, ARRAY[%[2]d]))`, numbers, batch)
	require.NoError(t, conn.QueryRow(t.Context(), query).Scan(&plans))
	require.InDelta(t, batch, plans[0].Plan.Rows, 0)
	require.Less(t, plans[0].Plan.read()+plans[0].Plan.compared(), 5.0*batch)
}

func TestAPollOfAnotherSiteReadsOnlyWhatHasChanged(t *testing.T) {
	t.Parallel()
	conn := connectToMigrated(t)
	_, err := conn.Exec(t.Context(), history+`;
		UPDATE changed c SET pending = t.n <= 5, seq = t.n FROM (SELECT id, row_number() OVER () AS n FROM changed) t WHERE t.id = c.id;
		UPDATE change_counter SET seq = 5000;
		ANALYZE; BEGIN; `+fmt.Sprintf(txSettingsFormat, 0)+`; PREPARE assign AS `+assignPositions+`; PREPARE list AS `+changesAfter)
	require.NoError(t, err)
	for _, call := range []string{`assign(2000)`, `list(5000, 2000)`} {
		var plans []struct{ Plan step }
		require.NoError(t, conn.QueryRow(t.Context(), `EXPLAIN (ANALYZE, FORMAT JSON) EXECUTE `+call).Scan(&plans))
		require.Positive(t, plans[0].Plan.read(), call)
		require.Less(t, plans[0].Plan.read(), 50.0, call)
	}
}

// What has ended stays for weeks. No list and no count may read it unless it was asked for.
func TestNoQueryReadsWhatHasEnded(t *testing.T) {
	t.Parallel()
	conn := connectToMigrated(t)
	_, err := conn.Exec(t.Context(), history)
	require.NoError(t, err)
	read := func(query string, args ...any) float64 {
		var plans []struct{ Plan step }
		require.NoError(t, conn.QueryRow(t.Context(), `EXPLAIN (ANALYZE, FORMAT JSON) `+query, args...).Scan(&plans), query)
		return plans[0].Plan.read()
	}
	require.InDelta(t, 5000, read(`SELECT count(*) FROM lease WHERE node <> ''`), 0)
	for _, q := range storetest.QueriesOfWhatIsAlive(listDialect()) {
		require.Less(t, read(q.Text+` LIMIT 10`, q.Args...), 500.0, q.Text)
	}
}

func TestLastJobs_ReadsFewRowsHoweverManyLeasesHaveFollowed(t *testing.T) {
	t.Parallel()
	conn := connectToMigrated(t)
	// On scope 1, a success is followed by 1,000 other jobs, and then by 1,000 shared ones.
	_, err := conn.Exec(t.Context(), history+`;
		INSERT INTO lease (id, scope_id, scope, slots, exclusive, holder_kind, holder_id, session, node, epoch, purpose, state, acquired_at, claim_by,
			drain_generation, drain_version, end_reason, ended_by, end_detail, unknown_effects, ordinal, marks)
		SELECT 'x' || i, sha256('1'), 'acme/custom:x', ARRAY[CASE WHEN i > 1000 THEN 1048576 ELSE 0 END], false, 'run', 'web', 's', 'n', 10000 + i,
			'work', 'ended', now(), now(), 0, 0, 'released', '', '', 0, (i = 0)::integer, '{"result":"succeeded"}' FROM generate_series(0, 2000) i;
		PREPARE jobs AS `+lastJobs)
	require.NoError(t, err)
	for _, setUp := range []string{`SELECT 'stale statistics'`, `ANALYZE`, `SET plan_cache_mode = force_generic_plan`} {
		_, err = conn.Exec(t.Context(), setUp)
		require.NoError(t, err)
		var plans []struct{ Plan step }
		require.NoError(t, conn.QueryRow(t.Context(), `EXPLAIN (ANALYZE, FORMAT JSON) EXECUTE jobs(ARRAY[sha256('1'), sha256('2')])`).Scan(&plans))
		require.InDelta(t, 3, plans[0].Plan.Rows, 0, setUp)
		require.LessOrEqual(t, plans[0].Plan.read(), 6.0, setUp)
	}
}

func TestDataLoss_ReadsNoIdleScope(t *testing.T) {
	t.Parallel()
	conn := connectToMigrated(t)
	_, err := conn.Exec(t.Context(), `INSERT INTO scope (id, name, epoch, state, reason)
		SELECT sha256(i::text::bytea), 'acme/environment:' || i, 1, 'open', '' FROM generate_series(1, 5000) i`)
	require.NoError(t, err)
	_, err = conn.Exec(t.Context(), `ANALYZE scope; BEGIN; `+fmt.Sprintf(txSettingsFormat, 0))
	require.NoError(t, err)
	var plan string
	require.NoError(t, conn.QueryRow(t.Context(), `EXPLAIN (FORMAT JSON) `+sqlread.BusyScopeIDsQuery).Scan(&plan))
	for _, index := range []string{"scope_closed", "scope_queued", "scope_device"} {
		require.Contains(t, plan, index)
	}
}

func TestListResetHooks_ReadsOnlyNodesWithHooks(t *testing.T) {
	t.Parallel()
	conn := connectToMigrated(t)
	_, err := conn.Exec(t.Context(), `INSERT INTO node (name, tenants, state, reason, changed_by, issuer, reset_hooks)
		SELECT 'n' || i, '{acme}', 'admitted', '', '', '', CASE WHEN i % 5000 = 0 THEN '[{"match":"acme/*"}]' ELSE '' END
		FROM generate_series(1, 50000) i; ANALYZE node`)
	require.NoError(t, err)
	var plans []struct{ Plan step }
	require.NoError(t, conn.QueryRow(t.Context(), `EXPLAIN (ANALYZE, FORMAT JSON) `+declaredHooksQuery).Scan(&plans))
	require.InDelta(t, 10, plans[0].Plan.read(), 0)
}
