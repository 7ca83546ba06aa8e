package postgres_test

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/store/postgres"
	"github.com/forgeyard/concurrency/shared/testkit/pgtest"
)

func TestOpen_ReadsThePasswordFileForEachConnection(t *testing.T) {
	t.Parallel()
	rules := filepath.Join(t.TempDir(), "pg_hba.conf")
	require.NoError(t, os.Chmod(filepath.Dir(filepath.Dir(rules)), 0o755))
	require.NoError(t, os.WriteFile(rules, []byte("host all app all scram-sha-256\nhost all all all trust\nlocal all all trust\n"), 0o644))
	server := startServer(t, pgtest.Options{Settings: map[string]string{"fsync": "off", "hba_file": rules}})
	url := server.Database(t)
	require.NoError(t, postgres.Migrate(t.Context(), url))
	admin, err := pgx.Connect(t.Context(), url)
	require.NoError(t, err)
	t.Cleanup(func() { admin.Close(context.Background()) })
	passfile := filepath.Join(t.TempDir(), "passfile")
	rotate := func(password string) {
		execSQL(t, admin, fmt.Sprintf("ALTER ROLE app PASSWORD '%s'", password))
		require.NoError(t, os.WriteFile(passfile, []byte("*:*:*:app:"+password+"\n"), 0o600))
	}
	execSQL(t, admin, "CREATE ROLE app LOGIN SUPERUSER")
	rotate("first")
	s := open(t, strings.Replace(url, "//postgres@", "//app@", 1)+"&passfile="+passfile)

	rotate("second")
	var ended int
	const endSessions = `SELECT count(pg_terminate_backend(pid, 60000)) FROM pg_stat_activity WHERE usename = 'app'`
	require.NoError(t, admin.QueryRow(t.Context(), endSessions).Scan(&ended))
	require.NotZero(t, ended)

	for range ended { // each ended connection may fail one call
		_, _ = s.AuthorityID(t.Context())
	}
	_, err = s.AuthorityID(t.Context())
	require.NoError(t, err)
}
