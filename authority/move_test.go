package authority

import (
	"io"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/authority/internal/admin/move"
	"github.com/forgeyard/concurrency/authority/internal/admin/setup"
	"github.com/forgeyard/concurrency/authority/store/sqlite"
	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/clock"
)

// moveToPostgres stops the site and moves its store. It returns the former configuration.
func (s *testSite) moveToPostgres() Config {
	s.t.Helper()
	s.stop()
	former := s.cfg
	s.useEmptyStore(StorePostgres)
	require.NoError(s.t, MoveStore(s.t.Context(), s.cfg, former.Store.Path, io.Discard))
	return former
}

func TestMoveStore_IsNamedWhenPostgresIsEmpty(t *testing.T) {
	t.Parallel()
	s := newTestSite(t, StoreSQLite, "").start()
	s.stop()
	file := s.cfg.Store.Path
	require.ErrorContains(t, MoveStore(t.Context(), s.cfg, file, io.Discard), "store.kind")

	s.useEmptyStore(StorePostgres)
	s.cfg.Store.MarkerPath = filepath.Join(filepath.Dir(s.cfg.Store.MarkerPath), setup.PostgresMarkerFile)
	_, err := openStore(t.Context(), s.cfg, clock.System())
	require.ErrorContains(t, err, "forgeyard-authority migrate -c FILE --from")
	require.NoError(t, MoveStore(t.Context(), s.cfg, file, io.Discard))
	require.False(t, s.start().state.engine.Load().History().MayLackLeases)
}

func TestMoveStore_KeepsASiteWithItsDomains(t *testing.T) {
	t.Parallel()
	east, west := pair(t, StoreSQLite)
	east.shut(&pb.CreateReservationRequest{Kind: "drain", On: "acme/environment:prod", Cause: "maintenance"})
	id := east.authorityID()

	east.moveToPostgres()
	east.start().awaitServing()
	require.Equal(t, id, east.authorityID())
	require.False(t, east.state.engine.Load().History().MayLackLeases)
	east.moveAcme(west)
	eventually(t, func(t require.TestingT) { require.Equal(t, []string{"acme/environment:prod"}, west.closings()) })
}

func TestMoveStore_IsUndoneOnlyByRecover(t *testing.T) {
	t.Parallel()
	s := newTestSite(t, StoreSQLite, "").start()
	id := s.authorityID()
	former := s.moveToPostgres()
	generation := s.start().state.engine.Load().History().Generation
	s.stop()

	s.cfg = former
	_, err := Recover(t.Context(), s.cfg, "a mistake", zap.NewNop())
	require.ErrorIs(t, err, move.ErrMoved)
	s.cfg.Store.Path = filepath.Join(newDirInMemory(t), "authority.db")
	require.NoError(t, sqlite.Backup(t.Context(), former.Store.Path, s.cfg.Store.Path))
	_, err = openStore(t.Context(), s.cfg, clock.System())
	require.ErrorContains(t, err, "has gone on with Postgres")

	r, err := Recover(t.Context(), s.cfg, "the database is lost", zap.NewNop())
	require.NoError(t, err)
	require.Greater(t, r.Generation, generation)
	require.Equal(t, id, s.start().authorityID())
}
