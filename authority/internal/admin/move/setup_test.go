package move_test

import (
	"context"
	"database/sql"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	_ "github.com/jackc/pgx/v5/stdlib" // the driver named "pgx"
	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/internal/admin/move"
	"github.com/forgeyard/concurrency/authority/internal/sqlitetest"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/authority/store/postgres"
	"github.com/forgeyard/concurrency/authority/store/sqlite"
	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/testkit/pgtest"
)

// installation is an embedded store that has served, and an empty database.
type installation struct {
	t                 *testing.T
	file, marker, url string
	last              store.ReplicaStatus // of the last start on the file

	// The next move passes its ends through these, if they are set.
	wrapSource func(move.Source) move.Source
	wrapTarget func(move.Target) move.Target

	awaitRenewals func(context.Context) error
}

func newInstallation(t *testing.T) *installation {
	t.Helper()
	in := &installation{
		t:             t,
		file:          filepath.Join(t.TempDir(), "authority.db"),
		marker:        filepath.Join(t.TempDir(), "marker"),
		url:           pgtest.Migrated(t, postgres.Migrate),
		awaitRenewals: func(context.Context) error { return nil },
	}
	require.NoError(t, in.serveFile())
	return in
}

func newIncarnation() store.Incarnation {
	return store.Incarnation{ID: time.Now().String(), Live: time.Minute, MaxTTL: time.Minute}
}

func (in *installation) openFile() (*sqlite.Store, error) {
	return sqlitetest.Open(in.t.Context(), sqlite.Config{Path: in.file, MarkerPath: in.marker, Clock: clock.System(), MaxTTL: time.Minute})
}

// serveFile starts on the file as an authority does, and stops.
func (in *installation) serveFile() error {
	s, err := in.openFile()
	if err != nil {
		return err
	}
	defer s.Close()
	if err := s.CheckAuthority(in.t.Context()); err != nil {
		return err
	}
	in.last, err = s.RegisterReplica(in.t.Context(), newIncarnation())
	return err
}

// servePostgres is serveFile for the database.
func (in *installation) servePostgres() (store.ReplicaStatus, error) {
	s, err := postgres.Open(in.t.Context(), postgres.Config{URL: in.url, MarkerPath: in.marker, MaxPause: time.Minute})
	require.NoError(in.t, err)
	defer s.Close()
	return s.RegisterReplica(in.t.Context(), newIncarnation())
}

// requireCleanRestart checks that the first start on Postgres suspects nothing, and repeats no epoch.
func (in *installation) requireCleanRestart() {
	in.t.Helper()
	st, err := in.servePostgres()
	require.NoError(in.t, err)
	require.True(in.t, st.Verified)
	require.False(in.t, st.Pausing)
	require.Equal(in.t, in.last.DataLossAt.UnixMicro(), st.DataLossAt.UnixMicro(), "paused jobs resume only under the same history token")
	require.Greater(in.t, st.Generation, in.last.Generation)
	require.Equal(in.t, in.last.Identity.System, in.queryPostgres(`SELECT id FROM authority`))
}

// move returns what the move has printed.
func (in *installation) move() (string, error) {
	from, err := sqlite.OpenMoveSource(in.t.Context(), in.file, in.marker)
	if err != nil {
		return "", err
	}
	defer from.Close()
	to, err := postgres.OpenMoveTarget(in.t.Context(), postgres.Config{URL: in.url, MarkerPath: in.marker})
	require.NoError(in.t, err)
	defer to.Close()
	if in.wrapSource != nil {
		from = in.wrapSource(from)
	}
	if in.wrapTarget != nil {
		to = in.wrapTarget(to)
	}
	in.wrapSource, in.wrapTarget = nil, nil
	var out strings.Builder
	err = move.Run(in.t.Context(), from, to, in.awaitRenewals, &out)
	return out.String(), err
}

func (in *installation) mustMove() string {
	in.t.Helper()
	out, err := in.move()
	require.NoError(in.t, err)
	return out
}

// withCopy returns an installation with an exact copy of the file, the same marker and another database.
func (in *installation) withCopy() *installation {
	in.t.Helper()
	dir := in.t.TempDir()
	require.NoError(in.t, os.CopyFS(dir, os.DirFS(filepath.Dir(in.file))))
	return &installation{t: in.t, file: filepath.Join(dir, "authority.db"), marker: in.marker, url: pgtest.Migrated(in.t, postgres.Migrate)}
}

func (in *installation) exec(driver, address, statements string) {
	in.t.Helper()
	db, err := sql.Open(driver, address)
	require.NoError(in.t, err)
	defer db.Close()
	_, err = db.ExecContext(in.t.Context(), statements)
	require.NoError(in.t, err)
}

func (in *installation) execInFile(statements string)     { in.exec("sqlite", in.file, statements) }
func (in *installation) execInPostgres(statements string) { in.exec("pgx", in.url, statements) }

func (in *installation) queryPostgres(query string) (value string) {
	in.t.Helper()
	db, err := sql.Open("pgx", in.url)
	require.NoError(in.t, err)
	defer db.Close()
	require.NoError(in.t, db.QueryRowContext(in.t.Context(), query).Scan(&value))
	return value
}
