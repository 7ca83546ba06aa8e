package scenario_test

import (
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/internal/poll"
	"github.com/forgeyard/concurrency/shared/testkit/pgtest"
)

// pauseInTransaction is a line for psql that ends a migration only when the test lets it.
const pauseInTransaction = "\\! echo uncommitted; cat\n"

// migrationBench has the files of the guide, and a database with the schema version 40.
type migrationBench struct {
	*recipeBench
	database string
	command  string // It runs the migration v41.
	v41      string
}

// startMigrationBench changes only the address of the database. The suite clients runs the script with its own.
func startMigrationBench(t *testing.T) *migrationBench {
	t.Helper()
	setUp, command, _ := strings.Cut(readCodeBlock(t, "guides/scripts.md", "./migrate.sh v41"), "\n")
	b := &migrationBench{
		recipeBench: startRecipeBench(t),
		database:    pgtest.Database(t),
		command:     command,
		v41:         readExampleScript(t, "migrations/v41.sql"),
	}
	script := readExampleScript(t, "migrate.sh")
	b.writeFile("migrate.sh", regexp.MustCompile(`host=[^"]+`).ReplaceAllLiteralString(script, b.database))
	b.writeFile("migrations/v40.sql", readExampleScript(t, "migrations/v40.sql"))
	b.writeFile("migrations/v41.sql", b.v41+pauseInTransaction)
	b.writeFile("migrations/rival.sql", strings.ReplaceAll(b.v41, "note", "rival"))
	b.query("CREATE TABLE orders (id int)")
	b.startCaller(0, setUp).requireExit(0)
	return b
}

func readExampleScript(t *testing.T, name string) string {
	t.Helper()
	text, err := os.ReadFile("../../../docs/examples/scripts/" + name)
	require.NoError(t, err)
	return string(text)
}

func (b *migrationBench) startMigration(runner int, name string) *recipeCaller {
	b.t.Helper()
	return b.startCaller(runner, strings.ReplaceAll(b.command, "v41", name))
}

func (b *migrationBench) query(sql string) string {
	b.t.Helper()
	psql := b.startCaller(0, `psql "$DATABASE" -Atc "$SQL"`, "DATABASE="+b.database, "SQL="+sql, "LC_ALL=C")
	return strings.TrimSpace(psql.requireExit(0))
}

func (b *migrationBench) requireSchema(version string, columns ...string) {
	b.t.Helper()
	require.Equal(b.t, version, b.query("SELECT version FROM schema_version"))
	found := b.query("SELECT column_name FROM information_schema.columns WHERE table_name = 'orders'")
	require.ElementsMatch(b.t, columns, strings.Fields(found))
}

func TestMigrationRecipe_StartsOnlyOnItsVersion(t *testing.T) {
	t.Parallel()
	b := startMigrationBench(t)
	b.writeFile("migrations/v42.sql", strings.NewReplacer("(40)", "(41)", "note", "price").Replace(b.v41))
	require.Contains(t, b.startMigration(0, "v42").requireExit(3), "the schema has version 40, not 41")

	first := b.startMigration(0, "v41").waitForText("uncommitted")
	rival := b.startMigration(1, "rival").waitForText("waiting")
	first.requireExit(0)
	require.Contains(t, rival.requireExit(3), "the schema has version 41, not 40")

	b.startMigration(1, "v40").requireExit(3)
	b.startMigration(1, "v42").requireExit(0)
	b.requireSchema("42", "id", "note", "price")
}

func TestMigrationRecipe_KeepsTheVersionAfterAFailure(t *testing.T) {
	t.Parallel()
	b := startMigrationBench(t)
	b.writeFile("migrations/broken.sql", b.v41+pauseInTransaction+"SELECT 1/0;\n")
	broken := b.startMigration(0, "broken").waitForText("uncommitted")
	rival := b.startMigration(1, "rival").waitForText("waiting")
	broken.requireExit(3)
	rival.requireExit(0)
	b.requireSchema("41", "id", "rival")
}

// A transaction has no lease if somebody runs the script by hand, or has reopened a blocked scope too early.
func TestMigrationRecipe_WaitsForATransactionWithoutALease(t *testing.T) {
	t.Parallel()
	b := startMigrationBench(t)
	first := b.startCaller(0, "./migrate.sh v41").waitForText("uncommitted")
	rival := b.startMigration(1, "rival")
	waitsForLock := func() bool {
		return b.query("SELECT pid FROM pg_stat_activity WHERE datname = current_database() AND wait_event_type = 'Lock'") != ""
	}
	require.True(t, poll.Until(waitTimeout, 100*time.Millisecond, waitsForLock))
	first.requireExit(0)
	require.Contains(t, rival.requireExit(3), "the schema has version 41, not 40")
	b.requireSchema("41", "id", "note")
}

func TestMigrationRecipe_KeepsTheVersionAfterAKill(t *testing.T) {
	t.Parallel()
	b := startMigrationBench(t)
	killed := b.startCaller(0, "exec "+b.command).waitForText("uncommitted")
	require.NoError(t, killed.Kill())

	b.startMigration(1, "rival").requireExit(118)
	b.requireSchema("40", "id")
}
