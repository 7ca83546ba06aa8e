package store_test

import (
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/internal/sqlitetest"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/authority/store/internal/fieldtest"
	"github.com/forgeyard/concurrency/authority/store/memory"
	"github.com/forgeyard/concurrency/authority/store/postgres"
	"github.com/forgeyard/concurrency/authority/store/sqlite"
	"github.com/forgeyard/concurrency/authority/store/storetest"
	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/testkit/pgtest"
)

// The conformance suite lets a store keep more than it must. Ours have to agree, because the store in
// memory stands in for the others in tests.
func TestStores_DropTheSameFields(t *testing.T) {
	t.Parallel()
	for name, open := range map[string]func(*testing.T) (store.Store, error){
		"memory": openMemory, "sqlite": openSQLite, "postgres": openPostgres,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s, err := open(t)
			require.NoError(t, err)
			t.Cleanup(func() { s.Close() })
			_, err = s.RegisterReplica(t.Context(), store.Incarnation{ID: "I1", Live: time.Minute})
			require.NoError(t, err)
			fieldtest.RequireKeptExactly(t, s)
		})
	}
}

func openMemory(*testing.T) (store.Store, error) {
	return memory.New(memory.Config{Now: time.Now}).Open(memory.Options{MaxTTL: storetest.MaxTTL}), nil
}

func openSQLite(t *testing.T) (store.Store, error) {
	return sqlitetest.Open(t.Context(), sqlite.Config{
		Path:       filepath.Join(t.TempDir(), "authority.db"),
		MarkerPath: filepath.Join(t.TempDir(), "memory.json"),
		Clock:      clock.System(),
		MaxTTL:     storetest.MaxTTL,
	})
}

func openPostgres(t *testing.T) (store.Store, error) {
	url := pgtest.Database(t)
	require.NoError(t, postgres.Migrate(t.Context(), url))
	return postgres.Open(t.Context(), postgres.Config{URL: url, MaxConns: 4, MaxTTL: storetest.MaxTTL, MaxPause: time.Minute})
}
