package postgres_test

import (
	"database/sql"
	"errors"
	"fmt"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/guard"
)

const (
	serializationFailure = "40001"

	// payOnce adds the order 7 unless its snapshot has it.
	payOnce = `INSERT INTO orders SELECT 7 WHERE NOT EXISTS (SELECT FROM orders WHERE id = 7)`
	// payOnceAfterPause takes its snapshot, waits for the end of pause, and only then reaches the guard.
	payOnceAfterPause = `WITH paid AS (` + payOnce + `) SELECT pg_advisory_xact_lock_shared(1)`
	pause             = `SELECT pg_advisory_xact_lock(1)`
)

func sqlState(err error) string {
	if failure, ok := errors.AsType[*pgconn.PgError](err); ok {
		return failure.Code
	}
	return ""
}

// setToken gives the transaction a token, as PGOPTIONS does for a connection.
func setToken(token, lease string) string {
	return `SET LOCAL forgeyard.fence = '` + orders + `,` + token + `,` + lease + `'`
}

func queryInt(t *testing.T, db *sql.DB, query string) (n int) {
	t.Helper()
	require.NoError(t, db.QueryRow(query).Scan(&n))
	return n
}

func requirePaidOnce(t *testing.T, db *sql.DB) {
	t.Helper()
	require.Equal(t, 1, queryInt(t, db, `SELECT count(*) FROM orders WHERE id = 7`))
}

func TestHandover_FailsASnapshotThatLacksTheAwaitedCommit(t *testing.T) {
	t.Parallel()
	// The guard finds the last commit in another way for each of these.
	olderHolders := map[string]struct{ earlier, last string }{
		"a connection's first transaction": {`SELECT 1`, fence("7", "A")},
		"a connection's later transaction": {fence("7", "A"), fence("7", "A")},
		"a holder's first transaction":     {`SELECT 1`, fence("8", "A")},
		"a scope's first transaction":      {`DELETE FROM forgeyard.fence_mark`, fence("7", "A")},
		"a released savepoint":             {`SELECT 1`, `SAVEPOINT a;` + fence("7", "A") + `; RELEASE a`},
		"a second call after a rollback":   {`SELECT 1`, `SAVEPOINT a;` + fence("7", "A") + `; ROLLBACK TO a;` + fence("7", "A")},
	}
	newerHolders := map[string]struct {
		level, statements string
		want              string
	}{
		"fence, read committed":  {readCommitted, fence("9", "B") + ";" + payOnce, ""},
		"fence, repeatable read": {repeatableRead, fence("9", "B") + ";" + payOnce, serializationFailure},
		"fence, serializable":    {serializable, fence("9", "B") + ";" + payOnce, serializationFailure},
		"table, read committed":  {readCommitted, setToken("9", "B") + ";" + payOnce, serializationFailure},
		"table, repeatable read": {repeatableRead, setToken("9", "B") + ";" + payOnce, serializationFailure},
		"table, serializable":    {serializable, setToken("9", "B") + ";" + payOnce, serializationFailure},
		"fence, without triggers": {
			repeatableRead, `SET LOCAL session_replication_role = replica;` + fence("9", "B") + ";" + payOnce, serializationFailure,
		},
	}
	db := withFencedOrders(t)
	for olderName, older := range olderHolders {
		for newerName, newer := range newerHolders {
			t.Run(newerName+" after "+olderName, func(t *testing.T) {
				require.NoError(t, run(t, db, `DELETE FROM forgeyard.fence_mark`, `DELETE FROM forgeyard.fence_writer`, fence("7", "A"), `DELETE FROM orders`))
				require.NoError(t, run(t, db, older.earlier))
				payer := begin(t, db, older.last, payOnce) // the pool returns the connection that was used last
				first := begin(t, db, isolate(newer.level))
				result := startWaiting(t, db, first, newer.statements, 1)

				require.NoError(t, payer.Commit())
				err := <-result
				require.Equal(t, newer.want, sqlState(err), err)
				require.NoError(t, first.Rollback())
				require.NoError(t, run(t, db, isolate(newer.level), newer.statements))
				requirePaidOnce(t, db)
			})
		}
	}
}

// A job that never retries must not fail unless it has really missed a commit.
func TestHandover_PassesASnapshotThatLacksNothing(t *testing.T) {
	t.Parallel()
	for _, level := range isolationLevels {
		t.Run(level, func(t *testing.T) {
			db := withFencedOrders(t)
			require.NoError(t, run(t, db, fence("7", "A"), insertOrder))
			older := begin(t, db, fence("7", "A"), payOnce)
			newer := begin(t, db, isolate(level), setToken("9", "B"))
			result := startWaiting(t, db, newer, payOnce, 1)
			for range 2 {
				require.NoError(t, run(t, db, `SELECT forgeyard.fence('acme/migration:billing', 7, 'A')`))
				require.NoError(t, run(t, db, `SELECT forgeyard.fence('`+orders+`', 7, 'A', '{1}')`))
			}

			require.NoError(t, older.Rollback())
			require.NoError(t, <-result)
			require.NoError(t, newer.Commit())
			requirePaidOnce(t, db)
		})
	}
}

func TestCheckFence_PassesParallelFirstStatementsOfAHolder(t *testing.T) {
	t.Parallel()
	db := withFencedOrders(t)
	require.NoError(t, run(t, db, fence("7", "A"), insertOrder))
	first := begin(t, db, setToken("9", "B"), insertOrder)
	second := startWaiting(t, db, begin(t, db, setToken("9", "B")), insertOrder, 1)

	require.NoError(t, first.Commit())
	require.NoError(t, <-second)
}

// The late transaction waits for nobody, and need not be the one that raises the mark.
func TestHandover_FailsASnapshotFromBeforeOtherHandovers(t *testing.T) {
	t.Parallel()
	for name, meanwhile := range map[string][]string{
		"no handover":                nil,
		"to its own holder":          {fence("9", "B")},
		"to a holder in between":     {fence("8", "C")},
		"to both":                    {fence("8", "C"), fence("9", "B")},
		"to both in one transaction": {fence("8", "C") + ";" + fence("9", "B")},
	} {
		for _, level := range isolationLevels {
			t.Run(name+", "+level, func(t *testing.T) {
				db := withFencedOrders(t)
				paused := begin(t, db, pause)
				late := begin(t, db, isolate(level), setToken("9", "B"))
				result := startWaiting(t, db, late, payOnceAfterPause, 1)
				require.NoError(t, run(t, db, fence("7", "A"), payOnce))
				for _, handover := range meanwhile {
					require.NoError(t, run(t, db, handover))
				}

				require.NoError(t, paused.Commit())
				require.Equal(t, serializationFailure, sqlState(<-result))
				require.NoError(t, late.Rollback())
				require.NoError(t, run(t, db, isolate(level), setToken("9", "B"), payOnce))
				requirePaidOnce(t, db)
			})
		}
	}
}

func TestHandover_ShutsOutTheOlderHolderUntilTheRetry(t *testing.T) {
	t.Parallel()
	const scopes = 16
	for _, level := range isolationLevels {
		t.Run(level, func(t *testing.T) {
			db, _ := installed(t)
			write := func(scope int, token string) string {
				return fmt.Sprintf(`SET LOCAL forgeyard.fence = 'acme/custom:%d,%s'; INSERT INTO shard_%[1]d DEFAULT VALUES`, scope, token)
			}
			for scope := range scopes {
				create := fmt.Sprintf(`CREATE TABLE shard_%d (); SELECT forgeyard.fence_table('shard_%[1]d', 'acme/custom:%[1]d')`, scope)
				require.NoError(t, run(t, db, create, write(scope, "7,A")))
				older := begin(t, db, write(scope, "7,A"))
				newer := begin(t, db, isolate(level))
				result := startWaiting(t, db, newer, write(scope, "9,B"), 1)
				require.NoError(t, older.Commit())
				require.Equal(t, serializationFailure, sqlState(<-result))
				require.NoError(t, newer.Rollback())
			}

			for scope := range scopes {
				require.ErrorIs(t, run(t, db, write(scope, "7,A")), guard.ErrStale, scope)
				require.NoError(t, run(t, db, isolate(level), write(scope, "9,B")), scope)
			}
		})
	}
}

func TestHandover_ChecksEachSlot(t *testing.T) {
	t.Parallel()
	db := withFencedOrders(t)
	const inSlots = `SELECT forgeyard.fence('acme/runner-fleet:x', %d, 'L%[1]d', '{%s}')`
	require.NoError(t, run(t, db, fmt.Sprintf(inSlots, 6, "0"), fmt.Sprintf(inSlots, 7, "1")))
	late := begin(t, db, isolate(repeatableRead), `SELECT 1`)
	require.NoError(t, run(t, db, fmt.Sprintf(inSlots, 7, "1")))

	_, err := late.Exec(fmt.Sprintf(inSlots, 9, "0,1"))
	require.Equal(t, serializationFailure, sqlState(err))
	require.NoError(t, late.Rollback())
	require.NoError(t, run(t, db, isolate(repeatableRead), fmt.Sprintf(inSlots, 9, "0,1")))
}

func TestHandover_FailsNoOtherScopeUnderSerializable(t *testing.T) {
	t.Parallel()
	db := withFencedOrders(t)
	const billing = `SELECT forgeyard.fence('acme/migration:billing', %d, 'A')`
	for range 2 {
		require.NoError(t, run(t, db, fence("7", "A"), fmt.Sprintf(billing, 7)))
	}
	require.NoError(t, run(t, db, `ANALYZE`)) // the planner now prefers sequential scans
	one := begin(t, db, isolate(serializable), fence("9", "B"))
	other := begin(t, db, isolate(serializable), fmt.Sprintf(billing, 9))

	require.NoError(t, one.Commit())
	require.NoError(t, other.Commit())
}

// A dump from a busier cluster has numbers of transactions that this one has not reached.
func TestHandover_PassesAfterARestore(t *testing.T) {
	t.Parallel()
	for _, level := range isolationLevels {
		t.Run(level, func(t *testing.T) {
			db := withFencedOrders(t)
			require.NoError(t, run(t, db, fence("7", "A")))
			require.NoError(t, run(t, db,
				`UPDATE forgeyard.fence_mark SET transaction = '9000000001', former_transactions = '{9000000000}'`,
				`UPDATE forgeyard.fence_writer SET transaction = '9000000002'`))

			require.NoError(t, run(t, db, isolate(level), setToken("9", "B"), insertOrder))
			require.NoError(t, run(t, db, isolate(level), setToken("9", "B"), insertOrder))
		})
	}
}
