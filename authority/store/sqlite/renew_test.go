package sqlite_test

import (
	"errors"
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/internal/sqlitetest"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/authority/store/sqlite"
	"github.com/forgeyard/concurrency/shared/clock/clocktest"
)

// idleStore is a store that has made its first renewal.
type idleStore struct {
	*sqlite.Store
	t     *testing.T
	cfg   sqlite.Config
	clock *clocktest.Manual
	inc   store.Incarnation
}

func openIdleStore(t *testing.T) *idleStore {
	s := &idleStore{t: t, cfg: config(t), clock: clocktest.New(time.Now()), inc: store.Incarnation{ID: "I1", Live: 10 * time.Second}}
	s.cfg.Clock = s.clock
	var err error
	s.Store, err = sqlitetest.Open(t.Context(), s.cfg)
	require.NoError(t, err)
	t.Cleanup(func() { s.Close() })
	_, err = s.RegisterReplica(t.Context(), s.inc)
	require.NoError(t, err)
	require.True(t, s.sweep())
	return s
}

// readFiles returns the content of the database and of its log, by the suffix of the path.
func (s *idleStore) readFiles() map[string][]byte {
	files := map[string][]byte{}
	for _, suffix := range []string{"", "-wal"} {
		var err error
		files[suffix], err = os.ReadFile(s.cfg.Path + suffix)
		require.NoError(s.t, err)
	}
	return files
}

// sweep renews a second later, and reports whether that has written.
func (s *idleStore) sweep() bool {
	before := len(s.readFiles()["-wal"])
	s.clock.Advance(time.Second)
	_, err := s.Renew(s.t.Context(), s.inc)
	require.NoError(s.t, err)
	return len(s.readFiles()["-wal"]) > before
}

// isRestoreNoticed stops the store, and starts it on a copy.
func (s *idleStore) isRestoreNoticed(files map[string][]byte) bool {
	require.NoError(s.t, s.Close())
	for suffix, content := range files {
		require.NoError(s.t, os.WriteFile(s.cfg.Path+suffix, content, 0o600))
	}
	restored, err := sqlite.Open(s.t.Context(), s.cfg)
	require.NoError(s.t, err)
	defer restored.Close()
	st, err := restored.RegisterReplica(s.t.Context(), store.Incarnation{ID: "I2"})
	require.NoError(s.t, err)
	return st.MayHaveLostData
}

func TestRenew_WritesOnlyWhenThereIsAReason(t *testing.T) {
	t.Parallel()
	s := openIdleStore(t)
	require.Equal(t, []bool{false, false, false, true}, []bool{s.sweep(), s.sweep(), s.sweep(), s.sweep()}, "the row stays live")

	require.NoError(t, s.PutNote(t.Context(), s.inc.ID, "a change"))
	require.True(t, s.sweep())
	require.NoError(t, s.PutNote(t.Context(), s.inc.ID, "a change"))
	require.False(t, s.sweep(), "the same note is no change")

	err := s.Transact(t.Context(), store.Batch{}, func(store.Loaded) (store.Changes, error) { return store.Changes{}, errors.New("no luck") })
	require.Error(t, err)
	require.True(t, s.sweep(), "only a write shows that the store accepts writes again")
}

// The copy is older than a sweep, and the store stops before the next one.
func TestFC99_ACopyFromAnIdleTimeIsNoticedAfterTheNextGrant(t *testing.T) {
	s := openIdleStore(t)
	old := s.readFiles()
	require.False(t, s.sweep())
	_, err := raise(t.Context(), s.Store)
	require.NoError(t, err)
	require.True(t, s.isRestoreNoticed(old))
}

func TestRenew_SkipsMakeNoStartLookLikeARestore(t *testing.T) {
	s := openIdleStore(t)
	require.False(t, s.sweep())
	_, err := raise(t.Context(), s.Store)
	require.NoError(t, err)
	require.False(t, s.isRestoreNoticed(s.readFiles()))
}
