package move_test

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/internal/admin/move"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/authority/store/postgres"
	"github.com/forgeyard/concurrency/authority/store/sqlite"
	"github.com/forgeyard/concurrency/shared/testkit/pgtest"
)

var errKilled = errors.New("killed")

// killedSource ends a move before it marks the file.
type killedSource struct{ move.Source }

func (killedSource) MarkMoved(context.Context, move.Destination) error { return errKilled }

// killedTarget ends a move at one point. Run cleans nothing up, so this leaves what kill -9 leaves.
type killedTarget struct {
	move.Target
	at string
}

func (k killedTarget) WriteMarker() error {
	if k.at == "before the marker" {
		return errKilled
	}
	return k.Target.WriteMarker()
}

func (k killedTarget) Commit(ctx context.Context) error {
	if k.at == "before the commit" {
		return errKilled
	}
	return errors.Join(k.Target.Commit(ctx), errKilled)
}

func (in *installation) moveAndKill(at string) {
	in.t.Helper()
	in.wrapTarget = func(to move.Target) move.Target { return killedTarget{to, at} }
	if at == "before the mark" {
		in.wrapSource = func(from move.Source) move.Source { return killedSource{from} }
	}
	_, err := in.move()
	require.ErrorIs(in.t, err, errKilled)
}

func TestRun_ContinuesAfterEachStep(t *testing.T) {
	t.Parallel()
	for at, serves := range map[string]string{
		"before the mark": "file", "before the marker": "", "before the commit": "", "after the commit": "postgres",
	} {
		t.Run(at, func(t *testing.T) {
			t.Parallel()
			in := newInstallation(t)
			in.moveAndKill(at)
			if serves == "file" {
				require.NoError(t, in.serveFile())
				require.False(t, in.last.MayHaveLostData)
			} else {
				require.ErrorIs(t, in.serveFile(), move.ErrMoved)
			}
			if serves != "postgres" {
				_, err := in.servePostgres()
				require.ErrorContains(t, err, "the store is empty")
			}

			in.mustMove()
			in.requireCleanRestart()
			require.ErrorContains(t, in.serveFile(), in.queryPostgres(`SELECT current_database()`))
		})
	}
}

func TestRun_ChangesNothingAfterSuccess(t *testing.T) {
	t.Parallel()
	in := newInstallation(t)
	in.url = pgtest.Database(t) // without a schema
	require.Contains(t, in.mustMove(), "the file no longer serves")
	in.requireCleanRestart()
	generation := in.queryPostgres(`SELECT generation FROM authority`)
	marker, err := os.ReadFile(in.marker)
	require.NoError(t, err)

	require.Contains(t, in.mustMove(), "already moved")
	require.Equal(t, generation, in.queryPostgres(`SELECT generation FROM authority`))
	after, err := os.ReadFile(in.marker)
	require.NoError(t, err)
	require.Equal(t, marker, after)
}

func TestRun_StaysAboveAnInterruptedStart(t *testing.T) {
	t.Parallel()
	in := newInstallation(t)
	marker := `{"authority":"` + in.last.Identity.System + `","incarnation":2,"generation":8000000,"starting":true}`
	require.NoError(t, os.WriteFile(in.marker, []byte(marker), 0o600))
	in.last.Generation = 8000000
	in.mustMove()
	in.requireCleanRestart()
}

func TestRun_KeepsThePauseOfADataLoss(t *testing.T) {
	t.Parallel()
	in := newInstallation(t)
	require.NoError(t, os.Remove(in.marker))
	require.NoError(t, in.serveFile())
	in.mustMove()
	st, err := in.servePostgres()
	require.NoError(t, err)
	require.True(t, st.Pausing)
	require.True(t, in.last.DataLossAt.Equal(st.DataLossAt))
	require.Equal(t, in.last.DataLoss, st.DataLoss)
}

func TestRun_Rejects(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		prepare func(*testing.T, *installation)
		want    error
	}{
		"a missing file": {func(_ *testing.T, in *installation) { in.file += "x" }, move.ErrNoStore},
		"a folder":       {func(_ *testing.T, in *installation) { in.file = filepath.Dir(in.file) }, move.ErrNoStore},
		"another program's file": {func(_ *testing.T, in *installation) {
			in.file += "x"
			in.execInFile(`CREATE TABLE orders (id)`)
		}, move.ErrNoStore},
		"a file that serves": {func(t *testing.T, in *installation) { keepOpen(t, in) }, store.ErrLocked},
		"a link to a file that serves": {func(t *testing.T, in *installation) {
			keepOpen(t, in)
			require.NoError(t, os.Symlink(in.file, in.file+"x"))
			in.file += "x"
		}, store.ErrLocked},
		"a copy of a file that serves": {func(t *testing.T, in *installation) {
			copied := in.withCopy()
			keepOpen(t, in)
			in.file = copied.file
		}, store.ErrLocked},
		"a lost marker":              {func(t *testing.T, in *installation) { require.NoError(t, os.Remove(in.marker)) }, move.ErrStale},
		"another authority's marker": {func(t *testing.T, in *installation) { in.marker = newInstallation(t).marker }, move.ErrStale},
		"an older copy":              {func(t *testing.T, in *installation) { require.NoError(t, in.withCopy().serveFile()) }, move.ErrStale},
		"a backup": {func(t *testing.T, in *installation) {
			backup := filepath.Join(t.TempDir(), "backup")
			require.NoError(t, sqlite.Backup(t.Context(), in.file, backup))
			in.file = backup
		}, move.ErrStale},
		"a copy of a moved file": {func(_ *testing.T, in *installation) { in.withCopy().mustMove() }, move.ErrStale},
		"a marked file whose copy was moved": {func(_ *testing.T, in *installation) {
			copied := in.withCopy()
			in.moveAndKill("before the marker")
			copied.mustMove()
		}, move.ErrStale},
		"a file that was moved elsewhere": {func(t *testing.T, in *installation) {
			in.mustMove()
			in.url = pgtest.Migrated(t, postgres.Migrate)
		}, move.ErrMoved},
		"a database that recover has adopted meanwhile": {func(_ *testing.T, in *installation) {
			in.moveAndKill("before the commit")
			in.execInPostgres(`UPDATE authority SET generation = 1, id = '` + in.last.Identity.System + `'`)
		}, move.ErrMoved},
		"another authority's database": {func(t *testing.T, in *installation) {
			other := newInstallation(t)
			other.mustMove()
			in.url = other.url
		}, move.ErrNotEmpty},
		"another program's database": {func(t *testing.T, in *installation) {
			in.url = pgtest.Database(t)
			in.execInPostgres(`CREATE TABLE orders (id integer)`)
		}, move.ErrNotEmpty},
		"a database with a row": {func(_ *testing.T, in *installation) {
			in.execInPostgres(`INSERT INTO site_heard VALUES ('west', now())`)
		}, move.ErrNotEmpty},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			in := newInstallation(t)
			c.prepare(t, in)
			_, err := in.move()
			require.ErrorIs(t, err, c.want)
			t.Log(err)
		})
	}
}

func keepOpen(t *testing.T, in *installation) {
	t.Helper()
	s, err := in.openFile()
	require.NoError(t, err)
	t.Cleanup(func() { s.Close() })
}

// hookedTarget calls a function when the tables are locked.
type hookedTarget struct {
	move.Target
	beforeClear func()
}

func (h hookedTarget) Clear(ctx context.Context) error {
	h.beforeClear()
	return h.Target.Clear(ctx)
}

func TestRun_RejectsACopyWhoseOriginalServesMeanwhile(t *testing.T) {
	t.Parallel()
	original := newInstallation(t)
	in := original.withCopy()
	in.wrapTarget = func(to move.Target) move.Target {
		return hookedTarget{to, func() {
			require.ErrorIs(t, original.serveFile(), store.ErrLocked)
			original.serveWithoutMarkerLock()
		}}
	}
	_, err := in.move()
	require.ErrorIs(t, err, move.ErrStale)
	require.Equal(t, "0", in.queryPostgres(`SELECT generation FROM authority`))
}

// serveWithoutMarkerLock is serveFile of an earlier release.
func (in *installation) serveWithoutMarkerLock() {
	in.t.Helper()
	require.NoError(in.t, os.Remove(in.marker+".lock"))
	require.NoError(in.t, in.serveFile())
}

func TestRun_WatchesTheMarkerOfAnEarlierRelease(t *testing.T) {
	t.Parallel()
	original := newInstallation(t)
	text, err := os.ReadFile(original.marker)
	require.NoError(t, err)
	earlier, _, _ := strings.Cut(string(text), `,"written_at"`)
	require.NoError(t, os.WriteFile(original.marker, []byte(earlier+"}"), 0o600))
	in := original.withCopy()
	in.awaitRenewals = func(context.Context) error {
		original.serveWithoutMarkerLock()
		return nil
	}
	_, err = in.move()
	require.ErrorIs(t, err, move.ErrStale)
}

// Every other move in these tests fails in the same way when a migration is added to one store only.
func TestRun_RejectsSchemasThatDiffer(t *testing.T) {
	t.Parallel()
	for _, change := range []string{`CREATE TABLE news (extra text)`, `ALTER TABLE lease ADD COLUMN extra text`} {
		for _, exec := range []func(*installation, string){(*installation).execInFile, (*installation).execInPostgres} {
			in := newInstallation(t)
			exec(in, change)
			_, err := in.move()
			require.ErrorIs(t, err, move.ErrSchemasDiffer)
			require.ErrorContains(t, err, ".extra")
			require.NoError(t, in.serveFile())
		}
	}
}

func TestRun_CopiesWhatBothStoresHaveAdded(t *testing.T) {
	t.Parallel()
	in := newInstallation(t)
	in.execInFile(`CREATE TABLE news (at INTEGER, body BLOB, tenants TEXT); INSERT INTO news VALUES (0, x'', 'null')`)
	in.execInPostgres(`CREATE TABLE news (at timestamptz, body bytea NOT NULL, tenants text[] NOT NULL)`)
	in.mustMove()
	require.Equal(t, `(,"\\x",{})`, in.queryPostgres(`SELECT news::text FROM news`))
}

func TestRun_ContinuesSequencesAndTriggers(t *testing.T) {
	t.Parallel()
	in := newInstallation(t)
	in.execInFile(`INSERT INTO audit VALUES (41, 1, '', '', '', '', '', 0, ''); UPDATE change_counter SET seq = 7; UPDATE authority SET served_time = 'counts'`)
	in.mustMove()
	require.Equal(t, "42", in.queryPostgres(`SELECT nextval('audit_seq_seq')`))
	require.Equal(t, "7 counts", in.queryPostgres(`SELECT seq || ' ' || body FROM change_counter, served_time`))
	require.Equal(t, "0", in.queryPostgres(`SELECT count(*) FROM pg_trigger WHERE tgenabled = 'D'`))
	const sequences = `SELECT string_agg(sequencename, ' ' ORDER BY sequencename) FROM pg_sequences`
	require.Equal(t, "audit_seq_seq goose_db_version_id_seq", in.queryPostgres(sequences), "advance a new sequence in Finish")
}

func TestRun_EscapesTextThatPostgresRejects(t *testing.T) {
	t.Parallel()
	in := newInstallation(t)
	in.execInFile(`INSERT INTO audit VALUES (1, 1, '', '', '', '', '', 0, CAST(x'6100ffc3a4efbfbd' AS TEXT));
		INSERT INTO join_token (hash, tenants, uses_left, expires_at) VALUES (x'01', '["a\u0000"]', 1, 1)`)
	out := in.mustMove()
	require.Contains(t, out, "warning: texts in audit.reason")
	require.Contains(t, out, "warning: texts in join_token.tenants")
	require.Equal(t, `a\x00\xffä`+"\uFFFD", in.queryPostgres(`SELECT reason FROM audit`))
	require.Equal(t, `a\x00`, in.queryPostgres(`SELECT tenants[1] FROM join_token`))
}

func TestRun_LeavesTheFileServingIfARowIsRejected(t *testing.T) {
	t.Parallel()
	in := newInstallation(t)
	in.execInFile(`INSERT INTO join_token (hash, tenants, uses_left, expires_at) VALUES (x'01', 'no list', 1, 1)`)
	_, err := in.move()
	require.ErrorContains(t, err, "copy the table join_token")
	require.ErrorContains(t, err, "column tenants")
	require.NoError(t, in.serveFile())
}

// As if a later release completed the move.
func TestRun_MigratesAMarkedFile(t *testing.T) {
	t.Parallel()
	in := newInstallation(t)
	in.moveAndKill("before the commit")
	in.execInFile(`DROP INDEX lease_ended_job; ALTER TABLE lease DROP COLUMN marks; DELETE FROM goose_db_version WHERE version_id = 25`)
	in.mustMove()
	in.requireCleanRestart()
}

func TestRun_NeedsNoSuperuser(t *testing.T) {
	t.Parallel()
	in := newInstallation(t)
	in.url = pgtest.Database(t)
	role := in.queryPostgres(`SELECT current_database()`)
	in.execInPostgres(`CREATE ROLE ` + role + ` LOGIN; GRANT CREATE ON SCHEMA public TO ` + role)
	in.url = strings.Replace(in.url, "postgres@", role+"@", 1)
	require.Equal(t, role, in.queryPostgres(`SELECT current_user`))
	in.mustMove()
	in.requireCleanRestart()
}

func TestRun_WorksThroughPgBouncer(t *testing.T) {
	t.Parallel()
	in := newInstallation(t)
	direct, err := url.Parse(in.url)
	require.NoError(t, err)
	port, err := strconv.ParseUint(direct.Port(), 10, 16)
	require.NoError(t, err)
	direct.Host = fmt.Sprintf("127.0.0.1:%d", pgtest.Bouncer(t, uint16(port)))
	before := in.url
	in.url = direct.String()
	in.mustMove()
	in.url = before
	in.requireCleanRestart()
}
