package store_test

import (
	"io"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/internal/admin/move"
	"github.com/forgeyard/concurrency/authority/internal/sqlitetest"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/authority/store/internal/fieldtest"
	"github.com/forgeyard/concurrency/authority/store/postgres"
	"github.com/forgeyard/concurrency/authority/store/sqlite"
	"github.com/forgeyard/concurrency/authority/store/storetest"
	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/testkit/pgtest"
)

func TestMove_KeepsEveryField(t *testing.T) {
	t.Parallel()
	path, marker := filepath.Join(t.TempDir(), "authority.db"), filepath.Join(t.TempDir(), "marker")
	file, err := sqlitetest.Open(t.Context(), sqlite.Config{Path: path, MarkerPath: marker, Clock: clock.System(), MaxTTL: storetest.MaxTTL})
	require.NoError(t, err)
	_, err = file.RegisterReplica(t.Context(), store.Incarnation{ID: "I1", Live: time.Minute})
	require.NoError(t, err)
	requireRecords := fieldtest.WriteRecords(t, file)
	requireHooks := writeResetHooks(t, file)
	require.NoError(t, file.Close())

	cfg := postgres.Config{URL: pgtest.Database(t), MarkerPath: marker, MaxConns: 4, MaxTTL: storetest.MaxTTL, MaxPause: time.Minute}
	from, err := sqlite.OpenMoveSource(t.Context(), path, marker)
	require.NoError(t, err)
	defer from.Close()
	to, err := postgres.OpenMoveTarget(t.Context(), cfg)
	require.NoError(t, err)
	defer to.Close()
	require.NoError(t, move.Run(t.Context(), from, to, nil, io.Discard))

	moved, err := postgres.Open(t.Context(), cfg)
	require.NoError(t, err)
	defer moved.Close()
	requireRecords(moved)
	requireHooks(moved)
}

// writeResetHooks declares a hook. It returns a check that another store lists it.
func writeResetHooks(t *testing.T, s store.Store) func(store.Store) {
	d := store.DeclaredHooks{Node: "host", Tenants: []string{"acme"}, Hooks: []store.ResetHook{{Match: "acme/device:*", Heals: true}}}
	_, err := s.SeeNode(t.Context(), store.Visit{Node: d.Node, Tenants: d.Tenants})
	require.NoError(t, err)
	require.NoError(t, s.SaveResetHooks(t.Context(), d))
	return func(other store.Store) {
		listed, err := other.ListResetHooks(t.Context())
		require.NoError(t, err)
		require.Equal(t, []store.DeclaredHooks{d}, listed)
	}
}
