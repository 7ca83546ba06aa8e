package scenario_test

import (
	"bufio"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"
	_ "github.com/jackc/pgx/v5/stdlib" // the driver pgx
	"github.com/pressly/goose/v3"
	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/shared/guard/postgres"
	"github.com/forgeyard/concurrency/shared/testkit/pgtest"
)

// asMigrator makes the test's program one that migrates the database of this URL,
// as services do that have goose built in.
const asMigrator = "FORGEYARD_TEST_MIGRATE"

// runMigrations runs a whole `goose up`. It returns what Postgres called the refusal.
func runMigrations(url string) error {
	db, err := sql.Open("pgx", url)
	if err != nil {
		return err
	}
	defer db.Close()
	up, err := goose.NewProvider(goose.DialectPostgres, db, os.DirFS("testdata/migrations"), goose.WithVerbose(true), goose.WithLogger(pager{bufio.NewReader(os.Stdin)}))
	if err != nil {
		return err
	}
	_, err = up.Up(context.Background())
	if refused, ok := errors.AsType[*pgconn.PgError](err); ok {
		return fmt.Errorf("SQLSTATE %s: %w", refused.Code, err)
	}
	return err
}

// pager shows what goose says, and after each migration waits for who reads along.
type pager struct{ in *bufio.Reader }

func (p pager) Printf(format string, v ...any) {
	line := fmt.Sprintf(format, v...)
	fmt.Println(line)
	if strings.Contains(line, "OK ") {
		_, _ = p.in.ReadString('\n') // at its end nobody reads along
	}
}

func (p pager) Fatalf(format string, v ...any) { panic(fmt.Sprintf(format, v...)) }

// TestFC60_APausedMigrationIsRefusedByItsDatabase: the machine of a `goose up` stands
// still between two migrations, and another one does the rest. The first wakes up
// before its own sidecar does, with a list of what it still has to do.
//
// Promise: If the machine of a migration freezes while another one migrates, the database refuses the old migration.
// Each migration is applied once.
// Limit: This needs the Postgres guard.
func TestFC60_APausedMigrationIsRefusedByItsDatabase(t *testing.T) {
	t.Parallel()
	b, url := startBench(t, "sqlite"), pgtest.Database(t)
	installGuard(t, b, url)
	self, err := os.Executable()
	require.NoError(t, err)
	migrates := func(node string, session cluster.Session) *freezableRun {
		const script = `export PGOPTIONS="-c forgeyard.fence=$FORGEYARD_SCOPE,$FORGEYARD_EPOCH,$FORGEYARD_LEASE"
			psql -c "SELECT forgeyard.fence('$FORGEYARD_SCOPE')" "$` + asMigrator + `" || exit
			echo epoch $FORGEYARD_EPOCH
			exec "$MIGRATOR"`
		return b.startFreezableRun(b.StartSidecar(cluster.SidecarConfig{Node: node, Session: session}), "acme/migration:orders", script,
			"FORGEYARD_LOCK_ONLY=true", "MIGRATOR="+self, asMigrator+"="+url)
	}

	stale := migrates("node-a", shortSession())
	older := stale.waitForLine("epoch ")
	stale.waitForLine("up 00001_orders.sql")
	stale.freeze()
	fresh := migrates("node-b", longSession())
	newer := fresh.waitForLine("epoch ")
	require.Greater(t, newer, older, "both have 18 digits")
	code, said := fresh.waitForExit()
	require.Zero(t, code, said)
	require.NotContains(t, said, "00001_orders.sql")

	stale.thawProcess(stale.command)
	_, err = fmt.Fprintln(stale.in)
	require.NoError(t, err)
	refusal := stale.waitForLine("SQLSTATE ")
	t.Log(refusal)
	require.Contains(t, refusal, "SQLSTATE "+postgres.StateStale)
	stale.thawProcess(stale.run.Process.Pid)
	require.NoError(t, stale.node.Resume())
	code, said = stale.waitForExit()
	require.NotZero(t, code, said)

	db, err := sql.Open("pgx", url)
	require.NoError(t, err)
	defer db.Close()
	var applied, prices, mark string
	require.NoError(t, db.QueryRow(`SELECT string_agg(version_id::text, ' ' ORDER BY id) FROM goose_db_version WHERE version_id > 0`).Scan(&applied))
	require.NoError(t, db.QueryRow(`SELECT string_agg(price || currency, ' ' ORDER BY id) FROM orders`).Scan(&prices))
	require.NoError(t, db.QueryRow(`SELECT 'epoch ' || epoch FROM forgeyard.fence_mark`).Scan(&mark))
	require.Equal(t, []string{"1 2 3", "500EUR 700EUR", newer}, []string{applied, prices, mark})
}

// installGuard is what the owner of a database types.
func installGuard(t *testing.T, b *bench, url string) {
	t.Helper()
	dir, err := pgtest.BinDir()
	require.NoError(t, err)
	install := exec.Command("sh", "-c", `"$0" guard sql | "$1" -q -1 -v ON_ERROR_STOP=1 "$2"`, b.Forgeyard(), filepath.Join(dir, "psql"), url)
	out, err := install.CombinedOutput()
	require.NoError(t, err, "%s", out)
}
