package confine_test

import (
	"fmt"
	"os"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/testkit/archtest"
)

const remoteWorkGuide = "../../../docs/guides/remote-work.md"

// migrationSchema has a function that lasts until the table gate has a row. The role control gets no recipe.
const migrationSchema = `
CREATE ROLE control LOGIN SUPERUSER;
CREATE TABLE gate ();
CREATE TABLE migrated (role name);
CREATE FUNCTION migrate() RETURNS void LANGUAGE plpgsql AS $$ BEGIN
	WHILE NOT EXISTS (SELECT FROM gate) LOOP
		PERFORM pg_sleep(0.1);
	END LOOP;
	INSERT INTO migrated VALUES (current_user);
END $$`

func TestPostgresRecipe_EndsTheStatementOfACancelledJob(t *testing.T) {
	m := enterMachine(t, nil)
	if m == nil {
		return
	}
	m.checkPostgresRecipe(func() {})
}

func TestPostgresRecipe_EndsTheStatementAfterANetworkFailure(t *testing.T) {
	m := enterMachine(t, nil)
	if m == nil {
		return
	}
	m.checkPostgresRecipe(func() { m.run("ip", "link", "set", "eth0", "down") })
}

// checkPostgresRecipe cancels a job of each role during its statement. Only that of control may still commit.
func (m *machine) checkPostgresRecipe(beforeCancel func()) {
	page, err := os.ReadFile(remoteWorkGuide)
	require.NoError(m.t, err)
	recipes := archtest.CodeBlocks(string(page), "sql")
	require.Len(m.t, recipes, 1)
	m.queryOnServer(migrationSchema)
	m.queryOnServer(recipes[0])

	jobs := []*job{m.startMigration("control"), m.startMigration("deploy")}
	beforeCancel()
	for _, j := range jobs {
		require.NoError(m.t, j.Signal(syscall.SIGTERM))
		j.waitUntil("the job has ended", j.hasEnded)
	}

	m.waitUntil("Postgres has ended the statement of deploy", func() bool { return !m.isMigrating("deploy") })
	m.queryOnServer("INSERT INTO gate DEFAULT VALUES")
	m.waitUntil("the statement of control has finished", func() bool { return !m.isMigrating("control") })
	require.Equal(m.t, "control", m.queryOnServer("SELECT role FROM migrated"))
}

// startMigration returns when the statement runs.
func (m *machine) startMigration(role string) *job {
	j := m.newJob(m.t)
	j.startCommand(`forgeyard run --confine --scope $SCOPE --wait 2m -- psql -h db -U $ROLE -c 'SELECT migrate()' postgres`,
		"SCOPE="+string(usualPolicy)+j.name, "ROLE="+role)
	j.waitUntil("the statement runs", func() bool { return m.isMigrating(role) })
	return j
}

func (m *machine) isMigrating(role string) bool {
	const query = `SELECT count(*) FROM pg_stat_activity WHERE usename = '%s' AND state = 'active' AND query = 'SELECT migrate()'`
	return m.queryOnServer(fmt.Sprintf(query, role)) != "0"
}

// queryOnServer also works while the machine of the jobs is cut off.
func (m *machine) queryOnServer(query string) string {
	m.t.Helper()
	return m.run("nsenter", "--net="+serverNetwork, "psql", "-h", "192.0.2.10", "-U", "deploy", "-Atc", query, "postgres")
}
