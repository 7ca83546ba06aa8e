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
	"github.com/forgeyard/concurrency/authority/store/postgres"
	"github.com/forgeyard/concurrency/authority/store/sqlite"
	"github.com/forgeyard/concurrency/authority/store/storetest"
	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/pgtest"
)

func TestMove_KeepsEveryField(t *testing.T) {
	t.Parallel()
	path, marker := filepath.Join(t.TempDir(), "authority.db"), filepath.Join(t.TempDir(), "marker")
	file, err := sqlitetest.Open(t.Context(), sqlite.Config{Path: path, MemoryPath: marker, Clock: clock.System(), MaxTTL: storetest.MaxTTL})
	require.NoError(t, err)
	_, err = file.Enlist(t.Context(), store.Incarnation{ID: "I1", Live: time.Minute})
	require.NoError(t, err)
	b := bench{t, file}
	checks := []func(bench){
		writeVariants(b, bench.scopes), writeVariants(b, bench.sessions), writeVariants(b, bench.leases),
		writeVariants(b, bench.effects), writeVariants(b, bench.waiters), writeVariants(b, bench.reservations),
		writeVariants(b, bench.keys), writeVariants(b, bench.auditLines), writeVariants(b, bench.refusals),
		writeVariants(b, bench.joinTokens), writeResetHooks(b),
	}
	require.NoError(t, file.Close())

	cfg := postgres.Config{URL: pgtest.Database(t), MemoryPath: marker, MaxConns: 4, MaxTTL: storetest.MaxTTL, MaxPause: time.Minute}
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
	for _, check := range checks {
		check(bench{t, moved})
	}
}

// writeResetHooks declares a hook. It returns a check that another store lists it.
func writeResetHooks(b bench) func(bench) {
	d := store.DeclaredHooks{Node: "host", Tenants: []string{"acme"}, Hooks: []store.ResetHook{{Match: "acme/device:*", Heals: true}}}
	_, err := b.store.SeeNode(b.t.Context(), store.Visit{Node: d.Node, Tenants: d.Tenants})
	require.NoError(b.t, err)
	require.NoError(b.t, b.store.(store.ResetHooks).SaveResetHooks(b.t.Context(), d))
	return func(other bench) {
		listed, err := other.store.(store.ResetHooks).ListResetHooks(b.t.Context())
		require.NoError(b.t, err)
		require.Equal(b.t, []store.DeclaredHooks{d}, listed)
	}
}

// writeVariants writes filled records of one kind. It returns a check that another store reads them alike.
func writeVariants[T any](b bench, kind func(bench) storedRecord[T]) func(bench) {
	r := kind(b)
	var sent, stored []T
	for variant := range variants {
		first, second := fillPair[T](variant)
		r.prepare(&first, &second)
		require.NoError(b.t, r.write(first))
		got, err := r.read(first)
		require.NoError(b.t, err)
		require.NotZero(b.t, got)
		sent, stored = append(sent, first), append(stored, got)
	}
	return func(other bench) {
		for i, record := range sent {
			got, err := kind(other).read(record)
			require.NoError(b.t, err)
			require.Equal(b.t, stored[i], got)
		}
	}
}
