package scale_test

import (
	"errors"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/measure"
	"github.com/forgeyard/concurrency/shared/guard/postgres"
	"github.com/forgeyard/concurrency/shared/testkit/pgtest"
)

const (
	ordersToken  = "acme/migration:orders,7,lease-7"
	ordersSchema = `
CREATE TABLE plain (id bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY, note text);
CREATE TABLE fenced (id bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY, note text);
SELECT forgeyard.fence_table('fenced', 'acme/migration:orders');`
	maxWriters = 16
)

// BenchmarkWayPostgresGuard writes to a fenced and to a plain table, on the connections of one holder. It fails if a
// transaction does.
func BenchmarkWayPostgresGuard(b *testing.B) {
	db := startFencedDatabase(b)
	compareTables := func(name string, writers int, n int, write rowWriter, target measure.Target) {
		compare(b, comparison{
			name:         "Postgres guard, rate: " + name,
			sizes:        tenfold(n),
			work:         db.writesRows("fenced", writers, write),
			baselineName: "plain table",
			baseline:     db.writesRows("plain", writers, write),
			rounds:       5,
			isRate:       true,
			target:       target,
		})
	}
	compareTables("1 writer, n inserts", 1, 200, db.insertRow, measure.AtLeast(0.35))
	compareTables("16 writers, n inserts each", maxWriters, 20, db.insertRow, measure.AtLeast(0.15))
	compareTables("8 writers, n transactions of 20 ms each", 8, 1, db.insertsSlowly(pgx.ReadCommitted), measure.AtLeast(0.9))
	compareTables("the same under REPEATABLE READ", 8, 1, db.insertsSlowly(pgx.RepeatableRead), measure.AtLeast(0.9))
}

// fencedDatabase has connections with one token in their setting forgeyard.fence.
type fencedDatabase struct {
	b     *testing.B
	conns []*pgx.Conn
}

// rowWriter adds one row to a table.
type rowWriter func(conn *pgx.Conn, table string) error

func startFencedDatabase(b *testing.B) fencedDatabase {
	server, err := pgtest.New(b.Context(), pgtest.Options{})
	require.NoError(b, err)
	b.Cleanup(server.Stop)
	config, err := pgx.ParseConfig(server.URL("postgres"))
	require.NoError(b, err)
	config.RuntimeParams["forgeyard.fence"] = ordersToken

	db := fencedDatabase{b: b}
	for range maxWriters {
		conn, err := pgx.ConnectConfig(b.Context(), config)
		require.NoError(b, err)
		b.Cleanup(func() { conn.Close(b.Context()) })
		db.conns = append(db.conns, conn)
	}
	for _, script := range []string{postgres.Script(), ordersSchema} {
		_, err = db.conns[0].Exec(b.Context(), script)
		require.NoError(b, err)
	}
	require.NoError(b, db.insertRow(db.conns[0], "fenced")) // a holder's first transaction raises the mark, and runs alone
	return db
}

func (db fencedDatabase) insertRow(conn *pgx.Conn, table string) error {
	_, err := conn.Exec(db.b.Context(), "INSERT INTO "+table+" (note) VALUES ('order')")
	return err
}

// insertsSlowly keeps each transaction open for 20 ms after its insert.
func (db fencedDatabase) insertsSlowly(level pgx.TxIsoLevel) rowWriter {
	return func(conn *pgx.Conn, table string) error {
		return pgx.BeginTxFunc(db.b.Context(), conn, pgx.TxOptions{IsoLevel: level}, func(tx pgx.Tx) error {
			if err := db.insertRow(tx.Conn(), table); err != nil {
				return err
			}
			_, err := tx.Exec(db.b.Context(), "SELECT pg_sleep(0.02)")
			return err
		})
	}
}

// writesRows returns the work of writers that each add n rows.
func (db fencedDatabase) writesRows(table string, writers int, write rowWriter) work {
	return func(n int) time.Duration {
		before := db.countRows(table)
		failures := make([]error, writers)
		var all sync.WaitGroup
		began := time.Now()
		for i, conn := range db.conns[:writers] {
			all.Go(func() {
				for written := 0; written < n && failures[i] == nil; written++ {
					failures[i] = write(conn, table)
				}
			})
		}
		all.Wait()
		took := time.Since(began)
		require.NoError(db.b, errors.Join(failures...))
		require.Equal(db.b, before+writers*n, db.countRows(table))
		return took
	}
}

func (db fencedDatabase) countRows(table string) (rows int) {
	require.NoError(db.b, db.conns[0].QueryRow(db.b.Context(), "SELECT count(*) FROM "+table).Scan(&rows))
	return rows
}
