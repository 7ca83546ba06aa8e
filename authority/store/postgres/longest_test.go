package postgres_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/authority/store/postgres"
)

// A database and a restore marker of the version before have no longest time. The sessions that
// they have count with today's lock delay.
func TestTheLongestSilenceIsAddedToADatabaseOfBefore(t *testing.T) {
	t.Parallel()
	r := newRestorable(t)
	s, _ := r.start("I1")
	require.NoError(t, r.grant(s))
	require.NoError(t, s.Close())
	for _, table := range []string{"authority", "incarnation"} {
		r.sql(`ALTER TABLE ` + table + ` DROP COLUMN longest`)
	}
	r.sql(`ALTER TABLE session DROP COLUMN lock_delay`)
	r.sql(`INSERT INTO session (id, node, tenants, nonce, boot_id, lock_device, lock_inode, ttl, registered_at, expires_at, set_version,
		applied_generation, applied_version, ended) VALUES ('S1', 'n', '{acme}', 'x', 'b', 1, 1, '20 minutes', now(), now(), 1, 0, 0, '')`)
	text, err := os.ReadFile(r.markerPath)
	require.NoError(t, err)
	before, _, found := strings.Cut(string(text), `,"longest":0`)
	require.True(t, found)
	r.writeMarker(before + "}")

	migration, err := os.ReadFile("migrations/00014_longest.sql") // alone: the later ones have run
	require.NoError(t, err)
	r.sql(string(migration))
	s, err = postgres.Open(t.Context(), postgres.Config{URL: r.url, MaxTTL: time.Minute, MarkerPath: r.markerPath})
	require.NoError(t, err)
	defer s.Close()
	st, err := s.RegisterReplica(t.Context(), store.Incarnation{ID: "I2", Live: time.Minute, MaxTTL: time.Minute, LockDelay: time.Second})
	require.NoError(t, err)
	require.False(t, st.MayHaveLostData)
	require.Empty(t, st.Doubt)
	require.Equal(t, 20*time.Minute+time.Second, st.Longest)
}

// The machine of the replica that allowed more is lost, with its restore marker, and an older copy
// is restored. The others have heard of it with their next renewal.
func TestTheOutsideMemoryKnowsWhatOtherReplicasAllow(t *testing.T) {
	t.Parallel()
	r := newRestorable(t)
	s, _ := r.start("I1")
	mine := r.markerPath
	r.markerPath = filepath.Join(t.TempDir(), "other.json")
	other, _ := r.start("I2")
	_, err := other.RegisterReplica(t.Context(), store.Incarnation{ID: "I2", Live: time.Minute, MaxTTL: time.Hour, LockDelay: time.Second})
	require.NoError(t, err)
	_, err = s.Renew(t.Context(), store.Incarnation{ID: "I1"})
	require.NoError(t, err)
	require.NoError(t, s.Close())
	require.NoError(t, other.Close())

	r.sql(`DELETE FROM incarnation`)
	r.sql(`UPDATE authority SET longest = '1 minute'`)
	r.markerPath = mine
	_, st := r.start("I3")
	require.True(t, st.MayHaveLostData)
	require.Equal(t, time.Hour+time.Second, st.Longest)
}
