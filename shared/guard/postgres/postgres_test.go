package postgres_test

import (
	"bytes"
	"context"
	"database/sql"
	"errors"
	"maps"
	"os/exec"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"
	_ "github.com/jackc/pgx/v5/stdlib" // the driver "pgx"
	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/forgeyard/concurrency/shared/guard"
	"github.com/forgeyard/concurrency/shared/guard/guardtest"
	"github.com/forgeyard/concurrency/shared/guard/postgres"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/shared/testkit/exectest"
	"github.com/forgeyard/concurrency/shared/testkit/pgtest"
)

const orders = "acme/migration:orders"

func open(t testing.TB, url string) *sql.DB {
	t.Helper()
	db, err := sql.Open("pgx", url)
	require.NoError(t, err)
	t.Cleanup(func() { db.Close() })
	return db
}

// installed is a fresh database with the script in it.
func installed(t testing.TB) (*sql.DB, string) {
	t.Helper()
	url := pgtest.Database(t)
	db := open(t, url)
	require.NoError(t, postgres.Install(t.Context(), db))
	return db, url
}

// startServer is for a test that needs settings, or a whole cluster for itself.
func startServer(t *testing.T, settings map[string]string) *pgtest.Server {
	t.Helper()
	exectest.SkipIfShort(t)
	all := map[string]string{"fsync": "off"}
	maps.Copy(all, settings)
	server, err := pgtest.New(t.Context(), pgtest.Options{Settings: all})
	require.NoError(t, err)
	t.Cleanup(server.Stop)
	return server
}

// inTx commits when do succeeds.
func inTx(ctx context.Context, db *sql.DB, do func(*sql.Tx) error) error {
	tx, err := db.BeginTx(ctx, nil)
	if err != nil {
		return err
	}
	if err := do(tx); err != nil {
		return errors.Join(err, tx.Rollback())
	}
	return tx.Commit()
}

func TestConformance(t *testing.T) {
	t.Parallel()
	guardtest.Run(t, func(t *testing.T) guardtest.Subject {
		db, url := installed(t)
		var conflicts atomic.Int64
		return guardtest.Subject{
			Write: func(ctx context.Context, keys []guard.Key, m guard.Mark, write func() error) error {
				err := inTx(ctx, db, func(tx *sql.Tx) error {
					if err := postgres.Fence(ctx, tx, keys, m); err != nil {
						return err
					}
					return write()
				})
				if errors.Is(err, guard.ErrConflict) {
					conflicts.Add(1)
				}
				return err
			},
			Restart:  func() { db.Close(); db = open(t, url) },
			Reported: func() int { return int(conflicts.Load()) },
		}
	})
}

// run executes statements in one transaction.
func run(t testing.TB, db *sql.DB, statements ...string) error {
	t.Helper()
	return postgres.Refusal(inTx(context.Background(), db, func(tx *sql.Tx) error {
		for _, s := range statements {
			if _, err := tx.Exec(s); err != nil {
				return err
			}
		}
		return nil
	}))
}

func fence(token, lease string) string {
	return "SELECT forgeyard.fence('" + orders + "', " + token + ", '" + lease + "')"
}

// Promise: Every guard refuses a token lower than the highest one it has seen, even after a restart, and no slow older
// write lands after a newer one.
// Limit: A guard accepts a forged token unless it verifies signatures. It does not cover a write that continues after
// its handler has returned.
func TestAFencedTableTakesNoWriteWithoutAToken(t *testing.T) {
	t.Parallel()
	db, _ := installed(t)
	require.NoError(t, run(t, db,
		`CREATE TABLE customer (id int PRIMARY KEY)`, `INSERT INTO customer VALUES (1), (2)`,
		`CREATE TABLE orders (id int, customer int REFERENCES customer ON DELETE CASCADE) PARTITION BY RANGE (id)`,
		`CREATE TABLE orders_1 PARTITION OF orders FOR VALUES FROM (1) TO (100)`,
		`INSERT INTO orders VALUES (1, 1), (2, 2)`, `SELECT forgeyard.fence_table('orders', '`+orders+`')`))
	writes := []string{
		`INSERT INTO orders VALUES (3, 2)`, `UPDATE orders SET id = id WHERE false`, `DELETE FROM orders WHERE id = 3`, `TRUNCATE orders`,
		`INSERT INTO orders_1 VALUES (4, 2)`, `DELETE FROM customer WHERE id = 1`,
	}
	require.NoError(t, run(t, db, fence("7", "A")))
	for _, w := range writes {
		err := run(t, db, w)
		require.ErrorIs(t, err, guard.ErrNoToken, w)
		require.ErrorContains(t, err, "is fenced by acme/migration:orders, and this transaction has shown no token of it (SQLSTATE YF003)")
		require.ErrorIs(t, run(t, db, `SAVEPOINT a`, fence("7", "A"), `ROLLBACK TO a`, w), guard.ErrNoToken, "a token that was rolled back: %s", w)
		require.ErrorIs(t, run(t, db, `SELECT forgeyard.fence('acme/migration:billing', 9, 'A')`, w), guard.ErrNoToken, "a token of something else: %s", w)
	}
	require.NoError(t, run(t, db, `SELECT * FROM orders`), "reading needs none")
	require.NoError(t, run(t, db, append([]string{fence("9", "B")}, writes...)...))
	err := run(t, db, fence("7", "A"), writes[0])
	require.ErrorIs(t, err, guard.ErrStale)
	require.ErrorContains(t, err, "acme/migration:orders was given to somebody else: token 7 of lease A came after token 9 of lease B (SQLSTATE YF001)")
	// A restored dump counts its transactions anew: the number alone proves nothing.
	const sameNumber = `UPDATE forgeyard.fence_mark SET transaction = pg_current_xact_id(), began = now() - interval '1 day'`
	require.ErrorIs(t, run(t, db, sameNumber, writes[0]), guard.ErrNoToken)
	require.NoError(t, run(t, db, `SELECT forgeyard.unfence_table('orders')`, writes[0], writes[4]))
}

// TestAPartOfAnotherTableIsFencedWhateverTableIsNamed: triggers of statements see only
// the table that the statement names.
func TestAPartOfAnotherTableIsFencedWhateverTableIsNamed(t *testing.T) {
	t.Parallel()
	db, _ := installed(t)
	require.NoError(t, run(t, db,
		`CREATE TABLE orders (id int, note text) PARTITION BY RANGE (id)`, `CREATE TABLE orders_1 PARTITION OF orders FOR VALUES FROM (1) TO (100)`,
		`CREATE TABLE orders_2 PARTITION OF orders FOR VALUES FROM (100) TO (200)`, `INSERT INTO orders VALUES (1), (100)`,
		`CREATE TABLE bill (id int)`, `CREATE TABLE old_bill () INHERITS (bill)`, `INSERT INTO old_bill VALUES (1)`,
		`SELECT forgeyard.fence_table('orders_1', '`+orders+`'), forgeyard.fence_table('bill', 'acme/migration:bill')`))
	writes := []string{
		`INSERT INTO orders VALUES (100), (2)`, `UPDATE orders SET note = 'seen'`, `UPDATE orders SET id = 3 WHERE id = 100`,
		`DELETE FROM orders WHERE id = 1`, `TRUNCATE orders`,
	}
	for _, w := range writes {
		require.ErrorIs(t, run(t, db, w), guard.ErrNoToken, w)
		require.ErrorIs(t, run(t, db, `SAVEPOINT a`, fence("9", "B"), `UPDATE orders SET note = 'x'`, `ROLLBACK TO a`, w), guard.ErrNoToken, w)
	}
	require.NoError(t, run(t, db, `UPDATE orders SET note = 'free' WHERE id >= 100`), "the part beside it")
	for _, w := range []string{`UPDATE bill SET id = 2`, `DELETE FROM old_bill`} {
		require.ErrorIs(t, run(t, db, w), guard.ErrNoToken, w)
	}
	require.NoError(t, run(t, db, append([]string{fence("9", "B")}, writes...)...))

	// A fence around the whole leaves that of a part.
	const whole = `SELECT forgeyard.fence('acme/custom:whole', 9, 'W')`
	require.NoError(t, run(t, db, `SELECT forgeyard.fence_table('orders', 'acme/custom:whole')`, `SELECT forgeyard.fence_table('orders', 'acme/custom:whole')`))
	require.ErrorIs(t, run(t, db, whole, `INSERT INTO orders VALUES (5)`), guard.ErrNoToken)
	require.ErrorIs(t, run(t, db, fence("9", "B"), `INSERT INTO orders VALUES (5)`), guard.ErrNoToken)
	require.NoError(t, run(t, db, whole, fence("9", "B"), `INSERT INTO orders VALUES (5)`))
	require.NoError(t, run(t, db, `SELECT forgeyard.unfence_table('orders', 'acme/custom:whole')`, fence("9", "B"), `INSERT INTO orders VALUES (6)`))
	require.ErrorIs(t, run(t, db, `INSERT INTO orders VALUES (7)`), guard.ErrNoToken)
}

// The mark is part of the write: what is rolled back has not been seen.
func TestTheMarkIsRaisedInTheTransactionOfTheWrite(t *testing.T) {
	t.Parallel()
	db, _ := installed(t)
	require.Error(t, run(t, db, fence("9", "B"), `SELECT 1/0`))
	require.NoError(t, run(t, db, fence("7", "A")))
	require.NoError(t, run(t, db, `SET TRANSACTION ISOLATION LEVEL SERIALIZABLE`, fence("9", "B")))
	require.ErrorIs(t, run(t, db, `SET TRANSACTION ISOLATION LEVEL SERIALIZABLE`, fence("7", "A")), guard.ErrStale)
}

func TestInstallMayRunAgainAndInManyProcessesAtOnce(t *testing.T) {
	t.Parallel()
	db := open(t, pgtest.Database(t))
	install := func() {
		var wg sync.WaitGroup
		for range 4 {
			wg.Go(func() {
				if err := postgres.Install(context.Background(), db); err != nil {
					t.Error(err)
				}
			})
		}
		wg.Wait()
	}
	install()
	require.NoError(t, run(t, db, fence("9", "B")))
	install()
	require.ErrorIs(t, run(t, db, fence("7", "A")), guard.ErrStale, "the marks are kept")

	long := strings.Repeat("L", 300)
	require.NoError(t, run(t, db, `UPDATE forgeyard.fence_mark SET lease = '`+long+`'`))
	require.NoError(t, run(t, db, fence("9", long)), "a version without a limit admitted it")
	require.NoError(t, run(t, db, fence("10", "C")))
	require.ErrorContains(t, run(t, db, fence("11", long)), "has 300 bytes")
}

// A restored production database must refuse old writers, in a new cluster too. A staging
// database made of the same dump has lower tokens: the hint names what admits them.
func TestARestoredDumpKeepsItsMarksUntilItsOwnerDeletesThem(t *testing.T) {
	t.Parallel()
	production := startServer(t, nil)
	db := open(t, production.URL("postgres"))
	require.NoError(t, postgres.Install(t.Context(), db))
	const billing = `SELECT forgeyard.fence('acme/migration:billing', 7, 'A')`
	require.NoError(t, run(t, db, `CREATE TABLE orders (id int)`, `SELECT forgeyard.fence_table('orders', '`+orders+`')`,
		fence("9", "B"), `SELECT forgeyard.fence('acme/migration:billing', 9, 'B')`))
	dump, err := production.Dump(t.Context(), "postgres")
	require.NoError(t, err)

	url := pgtest.Database(t)
	psql := exec.Command("psql", "-q", "-v", "ON_ERROR_STOP=1", url)
	psql.Stdin = bytes.NewReader(dump)
	out, err := psql.CombinedOutput()
	require.NoError(t, err, string(out))
	restored := open(t, url)
	var statement string
	for _, c := range []struct {
		token string
		want  error
	}{{"7", guard.ErrStale}, {"9", guard.ErrConflict}} {
		err := run(t, restored, fence(c.token, "A"), `INSERT INTO orders VALUES (1)`)
		require.ErrorIs(t, err, c.want)
		var refusal *pgconn.PgError
		require.ErrorAs(t, err, &refusal)
		statement = regexp.MustCompile(`DELETE FROM [^;]*;`).FindString(refusal.Hint)
		require.Equal(t, `DELETE FROM forgeyard.fence_mark WHERE scope = '`+orders+`';`, statement, refusal.Hint)
	}
	require.NoError(t, run(t, restored, statement))
	require.NoError(t, run(t, restored, fence("7", "A"), `INSERT INTO orders VALUES (1)`))
	require.ErrorIs(t, run(t, restored, fence("6", "C")), guard.ErrStale, "new marks count")
	require.ErrorIs(t, run(t, restored, billing), guard.ErrStale, "other scopes keep theirs")
}

// A service needs no rights on the marks, and has none.
func TestAnyRoleCanFenceAndNoneCanLowerAMark(t *testing.T) {
	t.Parallel()
	db, _ := installed(t)
	require.NoError(t, run(t, db, `DO $$ BEGIN CREATE ROLE fence_service; EXCEPTION WHEN duplicate_object THEN END $$`))
	for _, token := range []string{"8", "9", "9"} {
		require.NoError(t, run(t, db, isolate(repeatableRead), `SET LOCAL ROLE fence_service`, fence(token, "B")))
	}
	const callHelper = `SELECT forgeyard.raise_mark('` + orders + `', 0, 9, 1, 'A')`
	const retireToken = `SELECT forgeyard.refuse_snapshot('` + orders + `', 0, 9)`
	for _, s := range []string{
		`DELETE FROM forgeyard.fence_mark`, `UPDATE forgeyard.fence_mark SET epoch = 1`, `DELETE FROM forgeyard.fence_writer`, callHelper, retireToken,
	} {
		require.ErrorContains(t, run(t, db, `SET LOCAL ROLE fence_service`, s), "permission denied", s)
	}
}

func TestBadInputNamesWhatIsAllowed(t *testing.T) {
	t.Parallel()
	db, _ := installed(t)
	for statement, want := range map[string]string{
		`SELECT forgeyard.fence('orders', 7, 'A')`:                        "scope 'orders': must read tenant/kind:name",
		`SELECT forgeyard.fence(NULL, 7, 'A')`:                            "scope NULL: must read",
		fence("0", "A"):                                                   "token 0 and lease 'A' under slots {0}: all are needed, and the token is a number from 1",
		fence("NULL", "A"):                                                "token NULL",
		fence("7", ""):                                                    "lease ''",
		fence("7", strings.Repeat("L", 201)):                              "has 201 bytes, must have at most 200",
		`SELECT forgeyard.fence('acme/runner-fleet:x', 7, 'A', '{}')`:     "slots {}",
		`SELECT forgeyard.fence_table('pg_temp.none', 'acme/custom:x')`:   "does not exist",
		`SELECT forgeyard.fence('acme/runner-fleet:x', 7, 'A', '{1,-1}')`: "fence_mark_slot_check",
	} {
		require.ErrorContains(t, run(t, db, statement), want, statement)
	}
	tx, err := db.Begin()
	require.NoError(t, err)
	defer tx.Rollback()
	a, b := guard.Key{Scope: parse(t, orders)}, guard.Key{Scope: parse(t, "acme/custom:x")}
	require.ErrorContains(t, postgres.Fence(t.Context(), tx, []guard.Key{a, b}, guard.Mark{Epoch: 7, Lease: "A"}), "acme/custom:x is another scope")
	require.ErrorIs(t, postgres.Fence(t.Context(), tx, nil, guard.Mark{Epoch: 7, Lease: "A"}), guard.ErrNoToken)
}

func parse(t testing.TB, text string) scope.Scope {
	t.Helper()
	s, err := scope.Parse(text)
	require.NoError(t, err)
	return s
}

// TestFC17_SQLSpellsScopesAsWeDo: two spellings of one scope have one mark.
func TestFC17_SQLSpellsScopesAsWeDo(t *testing.T) {
	t.Parallel()
	db, _ := installed(t)
	require.NoError(t, run(t, db, `SET LOCAL standard_conforming_strings = off`, fence("7", "A")))
	same := func(t require.TestingT, text string) {
		var got string
		err := db.QueryRow(`SELECT forgeyard.canonical($1)`, text).Scan(&got)
		want, bad := scope.Parse(text)
		require.Equal(t, bad == nil, err == nil, "%q: %v, here %v", text, err, bad)
		require.Equal(t, want.String(), got)
	}
	for _, k := range append(scope.Kinds(), "nonsense") {
		same(t, "acme/"+string(k)+":Prod/Eu.1")
	}
	for beyondLimit := range 2 {
		same(t, strings.Repeat("a", 63+beyondLimit)+"/custom:x")
		same(t, "acme/custom:"+strings.Repeat("a", 200+beyondLimit))
	}
	rapid.Check(t, func(t *rapid.T) {
		tenant := rapid.SampledFrom([]string{"acme", "system", "Acme", "", "a-1", "1a"}).Draw(t, "tenant")
		same(t, tenant+"/environment:"+rapid.StringMatching(`[A-Za/.:@+ é\n-]{0,6}`).Draw(t, "name"))
	})
}
