package sqlite_test

import (
	"database/sql"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/internal/sqlitetest"
	"github.com/forgeyard/concurrency/authority/store"
)

// A file and a restore marker of the version before have no longest time. The sessions that they
// have count with today's lock delay.
func TestTheLongestSilenceIsAddedToAFileOfBefore(t *testing.T) {
	cfg := config(t) // not parallel, as TestFC99_AFileThatWasPutBackIsNoticed
	s, err := sqlitetest.Open(t.Context(), cfg)
	require.NoError(t, err)
	_, err = s.RegisterReplica(t.Context(), store.Incarnation{ID: "I1"})
	require.NoError(t, err)
	require.NoError(t, s.Close())
	db, err := sql.Open("sqlite", cfg.Path)
	require.NoError(t, err)
	migration, err := os.ReadFile("migrations/00012_longest.sql") // alone: the later ones have run
	require.NoError(t, err)
	for _, statement := range []string{
		`ALTER TABLE authority DROP COLUMN longest`, `ALTER TABLE incarnation DROP COLUMN longest`, `ALTER TABLE session DROP COLUMN lock_delay`,
		`INSERT INTO session (id, node, tenants, nonce, boot_id, lock_device, lock_inode, ttl, registered_at, expires_at, set_version,
			applied_generation, applied_version, ended_at, ended) VALUES ('S1', 'n', '["acme"]', 'x', 'b', 1, 1, 1200000000, 1, 1, 1, 0, 0, 0, '')`,
		string(migration),
	} {
		_, err := db.ExecContext(t.Context(), statement)
		require.NoError(t, err, statement)
	}
	require.NoError(t, db.Close())
	text, err := os.ReadFile(cfg.MarkerPath)
	require.NoError(t, err)
	before := strings.Replace(string(text), `,"longest":0`, "", 1)
	require.NotEqual(t, string(text), before)
	require.NoError(t, os.WriteFile(cfg.MarkerPath, []byte(before), 0o600))

	s, err = sqlitetest.Open(t.Context(), cfg)
	require.NoError(t, err)
	defer s.Close()
	st, err := s.RegisterReplica(t.Context(), store.Incarnation{ID: "I2", MaxTTL: time.Minute, LockDelay: time.Second})
	require.NoError(t, err)
	require.False(t, st.MayHaveLostData)
	require.Equal(t, 20*time.Minute+time.Second, st.Longest)
}
