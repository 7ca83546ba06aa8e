package scenario_test

import (
	"database/sql"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	_ "github.com/jackc/pgx/v5/stdlib" // the driver named "pgx"
	"github.com/stretchr/testify/require"
	_ "modernc.org/sqlite" // the driver named "sqlite"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/shared/testkit/pgtest"
)

// runLine runs a command line that must end with a code, and returns what it printed.
func (q *queue) runLine(code int, line string) string {
	q.t.Helper()
	got, said := q.b.runForgeyard(q.nodes[0], strings.Fields(line)...)
	require.Equal(q.t, code, got, "%s: %s", line, said)
	return said
}

// Promise: A line of the audit log that was changed, deleted, moved or inserted among others is found.
// Limit: A line that is appended with the present time is not found.
func TestVerifyFindsARowThatWasChangedWithSQL(t *testing.T) {
	t.Parallel()
	for _, driver := range []string{"sqlite", "pgx"} {
		t.Run(driver, func(t *testing.T) {
			t.Parallel()
			source := ""
			if driver == "pgx" {
				source = pgtest.Database(t)
			}
			q := &queue{t: t, b: serveOn(t, source)}
			if driver == "sqlite" {
				source = "file:" + filepath.Join(q.b.Dir, "authority", "store", "authority.db") + "?_pragma=busy_timeout(60000)"
			}
			db, err := sql.Open(driver, source)
			require.NoError(t, err)
			defer db.Close()
			q.nodes[0] = q.b.StartSidecar(cluster.SidecarConfig{Node: "node-a", Session: longSession()})
			checkTampering(q, db)
		})
	}
}

func checkTampering(q *queue, db *sql.DB) {
	t := q.t
	q.runLine(0, "run --scope acme/environment:prod -- true")
	q.runLine(0, "concurrency freeze acme/environment:eu-* --until 1h --reason holidays")
	q.runLine(0, "run --scope acme/environment:prod -- true")
	require.Regexp(t, `^forgeyard: lines from .* until now\nAT .* SCOPE +REASON\n.* person:admin +freeze-made .* acme/environment:eu-\* .*holidays\n$`, q.runLine(0, "concurrency audit --people --since 1h"))
	require.Contains(t, q.runLine(0, "concurrency audit acme/* --until yesterday"), "no line of the audit log matches")

	var line string
	require.Eventually(t, func() bool { // nobody has asked for it
		return db.QueryRow(`SELECT seq FROM audit WHERE action = 'freeze-made' AND seq <= (SELECT max(through) FROM audit_link)`).Scan(&line) == nil
	}, waitTimeout, waitTimeout/1000)
	intact := q.runLine(0, "concurrency audit verify")
	head := regexp.MustCompile(`head +(\S+)`).FindStringSubmatch(intact)[1]
	for _, step := range []struct {
		statement string
		code      int
		says      string
	}{
		{`UPDATE audit SET actor = 'person:oncall-2' WHERE seq = ` + line, 1, `tampered with: line ` + line + ` of \S+ \S+ UTC was changed`},
		{`UPDATE audit SET actor = 'person:admin' WHERE seq = ` + line, 0, `chain +intact`},
		{`DELETE FROM audit WHERE seq = ` + line, 1, `tampered with: line ` + line + ` of \S+ \S+ UTC was deleted`},
		{`DELETE FROM audit_link`, 1, `the end of the log was removed(.|\n)*(link \d+ has another hash|the chain ends before)`},
	} {
		_, err := db.Exec(step.statement)
		require.NoError(t, err)
		require.Regexp(t, step.says, q.runLine(step.code, "concurrency audit verify --head "+head))
	}
}

func TestARefusedRunNamesTheCommandThatExplainsIt(t *testing.T) {
	onBoth(t, func(q *queue) {
		const prod, db = "acme/environment:prod", "acme/migration:db"
		explained := func(lastLine string) string {
			command := regexp.MustCompile("`forgeyard (explain [0-9A-Z]{26})`").FindStringSubmatch(lastLine)
			require.NotNil(q.t, command, lastLine)
			return q.runLine(0, command[1])
		}
		web, migrate := q.startRun(0, "", "--scope", prod, "--holder", "run:web", "--by", "team-web"), q.startRun(1, "", "--scope", db, "--holder", "run:migrate")
		ofWeb, ofMigrate := web.waitUntilStarted(), migrate.waitUntilStarted()
		inner := q.startRun(0, ofWeb, "--scope", db, "--wait", "1h")
		inner.waitUntilQueued()

		require.Regexp(q.t, `(?s)refused at .*: busy\n.*\n└─ run:web on node-a \(started by team-web\), holder of `+prod+` .*\n   └─ run:migrate on node-b, holder of `+db,
			explained(q.startRun(1, "", "--scope", prod).requireExit(113)))
		require.Regexp(q.t, `(?s)refused at .*: deadlock: .*└─ run:migrate .*: a deadlock\n`, explained(q.startRun(1, ofMigrate, "--scope", prod, "--wait", "1h").requireExit(117)))

		hotfix := q.startRun(1, "", "--scope", db, "--wait", "1h")
		require.Contains(q.t, q.runLine(0, "concurrency explain "+hotfix.waitUntilQueued()), "position 2 with priority 0")
		require.Contains(q.t, q.runLine(0, "concurrency prioritize "+hotfix.waitUntilQueued()+" --priority 63 --reason urgent"), "position 1 with priority 63")
		migrate.requireExit(0)
		hotfix.waitUntilStarted()
		hotfix.requireExit(0)
		inner.waitUntilStarted()
		inner.requireExit(0)
		web.requireExit(0)
	})
}
