package postgres_test

import (
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/guard/postgres"
	"github.com/forgeyard/concurrency/shared/testkit/exectest"
)

// TestFC60_FC61_AServiceThatCannotBeChangedIsFencedByItsEnvironment: psql knows
// nothing of tokens, and the one with the older lease can neither write nor delete.
func TestFC60_FC61_AServiceThatCannotBeChangedIsFencedByItsEnvironment(t *testing.T) {
	t.Parallel()
	exectest.SkipIfShort(t)
	db, url := installed(t)
	require.NoError(t, run(t, db, `CREATE TABLE plan (text text)`, `SELECT forgeyard.fence_table('plan', '`+orders+`')`))
	psql := func(shown, statement string) (string, error) {
		cmd := exec.Command("psql", "-v", "ON_ERROR_STOP=1", "-v", "VERBOSITY=verbose", "-c", statement, url)
		cmd.Env = append(os.Environ(), "PGOPTIONS=-c forgeyard.fence="+shown)
		out, err := cmd.CombinedOutput()
		return string(out), err
	}
	for _, c := range []struct{ shown, statement, says string }{
		{orders + ",7,A", `INSERT INTO plan VALUES ('old')`, "INSERT 0 1"},
		{orders + ",9,B", `UPDATE plan SET text = 'new'`, "UPDATE 1"},
		{orders + ",7,A", `UPDATE plan SET text = 'old'`, "YF001"},
		{orders + ",7,A", `DELETE FROM plan`, "YF001"},
		{orders + ",9,C", `DELETE FROM plan`, "YF002"},
		{orders + ",9,B", `SELECT forgeyard.fence('` + orders + `')`, "1 row"},
		{orders + ",7,A", `SELECT forgeyard.fence('` + orders + `')`, "YF001"},
		{"acme/migration:billing,99,C", `SELECT forgeyard.fence('` + orders + `')`, "YF003"},
		{"acme/migration:billing,99,C", `DELETE FROM plan`, "YF003"},
		{"", `DELETE FROM plan`, "YF003"},
	} {
		out, err := psql(c.shown, c.statement)
		require.Contains(t, out, c.says, c.shown)
		if c.shown == "" || !strings.HasPrefix(c.shown, orders) {
			require.Contains(t, out, "forgeyard.fence(", "the hint names what works through a pooler too")
		}
		require.Equal(t, c.says[0] == 'Y', err != nil, "%s: %v", c.shown, err)
	}
	var text string
	require.NoError(t, db.QueryRow(`SELECT text FROM plan`).Scan(&text))
	require.Equal(t, "new", text)
}

// The script is also for users who have psql and no Go.
func TestTheScriptRunsInPsql(t *testing.T) {
	t.Parallel()
	exectest.SkipIfShort(t)
	_, url := installed(t)
	file := t.TempDir() + "/install.sql"
	require.NoError(t, os.WriteFile(file, []byte(postgres.Script()), 0o600))
	for _, args := range [][]string{{"-1"}, {}} {
		out, err := exec.Command("psql", append(args, "-q", "-v", "ON_ERROR_STOP=1", "-f", file, url)...).CombinedOutput()
		require.NoError(t, err, string(out))
		require.Empty(t, string(out))
	}
}
