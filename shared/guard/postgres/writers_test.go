package postgres_test

import (
	"database/sql"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/guard/postgres"
)

// withOwnServer is withFencedOrders in a cluster that no other test uses.
func withOwnServer(t *testing.T, settings map[string]string) (*sql.DB, string) {
	url := startServer(t, settings).URL("postgres")
	db := open(t, url)
	require.NoError(t, postgres.Install(t.Context(), db))
	fenceOrders(t, db)
	return db, url
}

func TestFence_UsesNoMultixact(t *testing.T) {
	t.Parallel()
	db, _ := withOwnServer(t, nil)
	nextMultixact := func() int {
		require.NoError(t, run(t, db, `CHECKPOINT`))
		return queryInt(t, db, `SELECT next_multixact_id::text::bigint FROM pg_control_checkpoint()`)
	}
	before := nextMultixact()
	statements := []string{
		"SAVEPOINT a", insertOrder, "ROLLBACK TO a", insertOrder,
		"SAVEPOINT b", insertOrder, "RELEASE b",
		"SAVEPOINT c", insertOrder, "ROLLBACK TO c", insertOrder,
	}

	for _, token := range []string{"7", "9"} {
		require.NoError(t, run(t, db, append([]string{setToken(token, "A")}, statements...)...))
		for range 2 {
			var writers []*sql.Tx
			for _, level := range isolationLevels {
				writers = append(writers, begin(t, db, append([]string{isolate(level), setToken(token, "A")}, statements...)...))
			}
			for _, writer := range writers {
				require.NoError(t, writer.Commit())
			}
		}
	}
	require.Equal(t, before, nextMultixact())
}

func TestFence_KeepsNoRowForEachConnectionThatEverWas(t *testing.T) {
	t.Parallel()
	const maxConnections = 10
	db, _ := withOwnServer(t, map[string]string{"max_connections": "10"})
	db.SetMaxIdleConns(0)
	for range 5 * maxConnections {
		require.NoError(t, run(t, db, isolate(repeatableRead), fence("7", "A")))
	}
	const countRows = `SELECT count(*) FROM forgeyard.fence_writer`
	require.LessOrEqual(t, queryInt(t, db, countRows), 2*maxConnections)

	require.NoError(t, run(t, db, isolate(repeatableRead), fence("9", "B")))
	require.Zero(t, queryInt(t, db, countRows))
}

func TestFence_TreatsAPreparedTransactionAsOpen(t *testing.T) {
	t.Parallel()
	for _, level := range isolationLevels {
		t.Run(level, func(t *testing.T) {
			db, url := withOwnServer(t, map[string]string{"max_prepared_transactions": "2"})
			oneConnection := open(t, url)
			oneConnection.SetMaxOpenConns(1)
			for _, statements := range [][]string{
				{"BEGIN", fence("7", "A"), insertOrder, "PREPARE TRANSACTION 'first'"},
				{"BEGIN", neverWait, fence("7", "A"), payOnce, "PREPARE TRANSACTION 'second'"},
				{"BEGIN", neverWait, fence("7", "A"), insertOrder, "COMMIT"},
				{"COMMIT PREPARED 'first'"},
			} {
				_, err := oneConnection.Exec(strings.Join(statements, ";"))
				require.NoError(t, err, statements)
			}
			newer := begin(t, db, isolate(level), setToken("9", "B"))
			result := startWaiting(t, db, newer, payOnce, 1)

			_, err := db.Exec("COMMIT PREPARED 'second'")
			require.NoError(t, err)
			require.Equal(t, serializationFailure, sqlState(<-result))
			require.NoError(t, newer.Rollback())
			require.NoError(t, run(t, db, isolate(level), setToken("9", "B"), payOnce))
			requirePaidOnce(t, db)
		})
	}
}

func TestFence_WorksInAPublishedDatabase(t *testing.T) {
	t.Parallel()
	db := withFencedOrders(t)
	require.NoError(t, run(t, db, `CREATE PUBLICATION everything FOR ALL TABLES`))

	for _, token := range []string{"7", "7", "9"} {
		require.NoError(t, run(t, db, isolate(repeatableRead), fence(token, "A")))
	}
}

func TestInstall_WaitsForNobodyOverItself(t *testing.T) {
	t.Parallel()
	db := withFencedOrders(t)
	older := begin(t, db, fence("7", "A"), payOnce)
	newer := begin(t, db, setToken("9", "B"))
	result := startWaiting(t, db, newer, payOnce, 1)

	require.NoError(t, run(t, db, neverWait, postgres.Script()))
	require.NoError(t, older.Commit())
	require.Equal(t, serializationFailure, sqlState(<-result))
}
