package postgres_test

import (
	"database/sql"
	"fmt"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/guard"
	"github.com/forgeyard/concurrency/shared/guard/postgres"
	"github.com/forgeyard/concurrency/shared/policy"
)

const (
	insertOrder = `INSERT INTO orders VALUES (1)`
	// neverWait makes a transaction fail if it has to wait for a lock.
	neverWait = `SET LOCAL lock_timeout = 1`

	readCommitted  = "READ COMMITTED"
	repeatableRead = "REPEATABLE READ"
	serializable   = "SERIALIZABLE"
)

var isolationLevels = []string{readCommitted, repeatableRead, serializable}

func isolate(level string) string { return "SET TRANSACTION ISOLATION LEVEL " + level }

// withFencedOrders returns a database with a fenced table, whose mark has the token 7 of the lease A.
func withFencedOrders(t *testing.T) *sql.DB {
	db, _ := installed(t)
	fenceOrders(t, db)
	return db
}

func fenceOrders(t *testing.T, db *sql.DB) {
	require.NoError(t, run(t, db, `CREATE TABLE orders (id int)`, `SELECT forgeyard.fence_table('orders', '`+orders+`')`, fence("7", "A")))
}

// begin leaves its transaction open.
func begin(t *testing.T, db *sql.DB, statements ...string) *sql.Tx {
	t.Helper()
	tx, err := db.BeginTx(t.Context(), nil)
	require.NoError(t, err)
	for _, s := range statements {
		_, err := tx.Exec(s)
		require.NoError(t, err, s)
	}
	return tx
}

// startWaiting runs a statement that has to wait. It returns when so many connections wait for a lock.
func startWaiting(t *testing.T, db *sql.DB, tx *sql.Tx, statement string, waiters int) <-chan error {
	t.Helper()
	result := make(chan error, 1)
	go func() {
		_, err := tx.Exec(statement)
		result <- postgres.Refusal(err)
	}()
	require.Eventually(t, func() bool {
		var found int
		err := db.QueryRow(`SELECT count(*) FROM pg_stat_activity WHERE datname = current_database() AND wait_event_type = 'Lock'`).Scan(&found)
		return err == nil && found == waiters
	}, time.Minute, time.Millisecond)
	return result
}

func TestFence_AdmitsOneHolderSideBySide(t *testing.T) {
	t.Parallel()
	for _, level := range isolationLevels {
		t.Run(level, func(t *testing.T) {
			db := withFencedOrders(t)
			byCall := begin(t, db, isolate(level), neverWait, fence("7", "A"), insertOrder)
			bySetting := begin(t, db, isolate(level), neverWait, setToken("7", "A"), insertOrder)
			require.NoError(t, run(t, db, isolate(level), neverWait, fence("7", "A"), insertOrder))

			require.NoError(t, byCall.Commit())
			require.NoError(t, bySetting.Commit())
		})
	}
}

func TestFence_LetsWritersGoTogetherAfterTheFirstOfTheirHolder(t *testing.T) {
	t.Parallel()
	db := withFencedOrders(t)
	first := begin(t, db, fence("9", "B"))
	second := startWaiting(t, db, begin(t, db), fence("9", "B"), 1)
	third := startWaiting(t, db, begin(t, db), fence("9", "B"), 2)

	require.NoError(t, first.Commit())
	require.NoError(t, <-second)
	require.NoError(t, <-third, "both transactions are open")
}

func TestFence_RaisesTheMarkIfTheFirstWriterRollsBack(t *testing.T) {
	t.Parallel()
	db := withFencedOrders(t)
	first := begin(t, db, fence("9", "B"))
	second := begin(t, db)
	admitted := startWaiting(t, db, second, fence("9", "B"), 1)

	require.NoError(t, first.Rollback())
	require.NoError(t, <-admitted)
	require.NoError(t, second.Commit())
	require.ErrorIs(t, run(t, db, fence("7", "A")), guard.ErrStale)
}

func TestFence_TellsAWriterWithAnOldSnapshotWhatToDo(t *testing.T) {
	t.Parallel()
	db := withFencedOrders(t)
	late := begin(t, db, isolate(repeatableRead), `SELECT 1`)
	require.NoError(t, run(t, db, fence("9", "B")))

	_, err := late.Exec(fence("9", "B"))
	var failure *pgconn.PgError
	require.ErrorAs(t, err, &failure)
	require.Equal(t, "40001", failure.Code)
	require.Contains(t, failure.Hint, "before you start parallel writers")
}

func TestFence_RefusesAnOlderHolderWithAnOldSnapshot(t *testing.T) {
	t.Parallel()
	db := withFencedOrders(t)
	older := begin(t, db, isolate(repeatableRead), `SELECT 1`)
	require.NoError(t, run(t, db, fence("9", "B")))

	_, err := older.Exec(fence("7", "A"))
	require.ErrorContains(t, err, "SQLSTATE 40001")
}

func TestFence_RefusesTheOlderHolderWhileANewerOneWaits(t *testing.T) {
	t.Parallel()
	db := withFencedOrders(t)
	older := begin(t, db, fence("7", "A"))
	newer := begin(t, db)
	admitted := startWaiting(t, db, newer, fence("9", "B"), 1)

	require.ErrorIs(t, run(t, db, neverWait, fence("7", "A")), guard.ErrStale)
	_, err := older.Exec(fence("7", "A") + ";" + insertOrder)
	require.NoError(t, err, "an admitted transaction goes on")
	require.NoError(t, older.Commit())
	require.NoError(t, <-admitted)
	require.ErrorIs(t, run(t, db, neverWait, fence("7", "A")), guard.ErrStale, "before the commit of the newer holder")

	require.NoError(t, newer.Commit())
	begin(t, db, fence("9", "B"))
	require.ErrorIs(t, run(t, db, neverWait, fence("7", "A")), guard.ErrStale)
	require.ErrorIs(t, run(t, db, neverWait, fence("9", "C")), guard.ErrConflict)
}

// The fence of 0.8 knows no advisory lock.
func TestFence_KeepsTheMarkFromAPlainUpdate(t *testing.T) {
	t.Parallel()
	db := withFencedOrders(t)
	begin(t, db, fence("7", "A"))

	require.ErrorContains(t, run(t, db, neverWait, `UPDATE forgeyard.fence_mark SET epoch = 9`), "lock timeout")
}

func TestCheckFence_TakesNoSettingForAToken(t *testing.T) {
	t.Parallel()
	db := withFencedOrders(t)
	db.SetMaxOpenConns(1)
	const keepNote = `SELECT set_config('forgeyard.noted', current_setting('forgeyard.noted'), false)`
	require.NoError(t, run(t, db, fence("7", "A"), keepNote))
	require.ErrorIs(t, run(t, db, `SELECT pg_current_xact_id()`, insertOrder), guard.ErrNoToken, "the note of another transaction")

	const forgeNote = `SELECT set_config('forgeyard.noted', forgeyard.token_note('` + orders + `', 0, %d, '%s'), true)`
	require.ErrorIs(t, run(t, db, fmt.Sprintf(forgeNote, 6, "A"), insertOrder), guard.ErrNoToken, "the note of a stale token")
	require.ErrorIs(t, run(t, db, fmt.Sprintf(forgeNote, 7, "B"), insertOrder), guard.ErrNoToken, "the note of another lease")

	db.SetMaxOpenConns(2)
	begin(t, db, fmt.Sprintf(forgeNote, 7, "A"), insertOrder)
	require.ErrorContains(t, run(t, db, neverWait, fence("9", "B")), "lock timeout", "a note of the right token skips no lock")
}

func TestCheckFence_NeedsTheSlotOfItsTable(t *testing.T) {
	t.Parallel()
	db := withFencedOrders(t)
	const otherSlot = `SELECT forgeyard.fence('` + orders + `', 7, 'A', '{1}')`

	require.ErrorIs(t, run(t, db, otherSlot, insertOrder), guard.ErrNoToken)
}

func TestFence_TakesAllUnitsOfTheLargestScope(t *testing.T) {
	t.Parallel()
	db, _ := installed(t)
	const fenceAll = `SELECT forgeyard.fence('acme/runner-fleet:x', %d, 'A', ARRAY(SELECT generate_series(0, %d)))`
	for _, token := range []int{7, 7, 9} {
		require.NoError(t, run(t, db, isolate(repeatableRead), fmt.Sprintf(fenceAll, token, policy.MaxCapacity-1)))
	}
}
