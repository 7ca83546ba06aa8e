package authority

import (
	"io"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/authority/internal/admin/setup"
	"github.com/forgeyard/concurrency/authority/store/restorecheck"
	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/testkit/pgtest"
)

// useEmptyStore changes the configuration to a new store, and keeps keys and restore marker.
func (s *testSite) useEmptyStore(kind string) {
	s.t.Helper()
	s.cfg.Store.Kind = kind
	s.cfg.Store.Path = filepath.Join(newDirInMemory(s.t), "authority.db")
	s.cfg.Store.URL = ""
	if kind == StorePostgres {
		s.cfg.Store.Path, s.cfg.Store.URL = "", pgtest.Database(s.t)
	}
	require.NoError(s.t, Migrate(s.t.Context(), s.cfg, io.Discard))
}

// startRefused returns why the authority does not start.
func (s *testSite) startRefused() *restorecheck.ForeignStoreError {
	s.t.Helper()
	a, err := New(s.cfg, zap.NewNop())
	require.NoError(s.t, err)
	done := make(chan error, 1)
	go func() { done <- a.Run(s.t.Context()) }()
	select {
	case <-a.Serving():
		s.t.Fatal("the authority serves")
	case err = <-done:
	}
	var refusal *restorecheck.ForeignStoreError
	require.ErrorAs(s.t, err, &refusal)
	require.ErrorContains(s.t, err, s.cfg.Store.restoreMarkerPath())
	return refusal
}

func (s *testSite) authorityID() string {
	s.t.Helper()
	status, err := s.scopes.GetStatus(s.admin, &pb.GetStatusRequest{})
	require.NoError(s.t, err)
	return status.GetAuthorityId()
}

func TestAnEmptyStoreIsRefusedUntilRecoverAdoptsIt(t *testing.T) {
	onBothStores(t, func(t *testing.T, kind string) {
		s := newTestSite(t, kind, "east").start()
		s.add(newTestSite(t, StoreSQLite, "west").start())
		s.shut(&pb.CreateReservationRequest{Kind: "drain", On: "acme/environment:prod", Cause: "maintenance"})
		id, before := s.authorityID(), s.state.engine.Load().History()
		s.stop()

		s.useEmptyStore(kind)
		refusal := s.startRefused()
		require.True(t, refusal.Empty)
		require.ErrorContains(t, refusal, "forgeyard-authority recover")
		require.ErrorAs(t, PrepareSwitchover(t.Context(), s.cfg, false), &refusal)

		s.cfg.Timing.MaxTTL /= 2
		r, err := Recover(t.Context(), s.cfg, "the disk is gone", zap.NewNop())
		require.NoError(t, err)
		require.Greater(t, r.Generation, before.Generation)
		require.Equal(t, before.Longest, r.Pause, "only the marker knows how long the former jobs can act")
		require.Equal(t, id, s.start().authorityID())
		require.True(t, s.state.engine.Load().History().MayLackLeases)
		eventually(t, func(t require.TestingT) {
			require.Len(t, s.sites(t).GetSites(), 1)
			require.Equal(t, []string{"acme/environment:prod"}, s.closings(), "the files beside the marker count again")
		})
	})
}

func TestTheStoreOfAnotherAuthorityIsRefusedEvenByRecover(t *testing.T) {
	onBothStores(t, func(t *testing.T, kind string) {
		own, other := newTestSite(t, kind, "").start(), newTestSite(t, kind, "").start()
		id := other.authorityID()
		own.stop()
		other.stop()

		own.cfg.Store.Path, own.cfg.Store.URL = other.cfg.Store.Path, other.cfg.Store.URL
		refusal := own.startRefused()
		require.False(t, refusal.Empty)
		require.Equal(t, id, refusal.Found)
		_, err := Recover(t.Context(), own.cfg, "a mistake", zap.NewNop())
		require.ErrorAs(t, err, &refusal)
		require.Equal(t, id, other.start().authorityID())
		require.False(t, other.state.engine.Load().History().MayLackLeases, "its owner has noticed nothing")
	})
}

func TestAnotherKindOfStoreIsRefusedAlthoughItsMarkerHasAnotherName(t *testing.T) {
	t.Parallel()
	s := newTestSite(t, StoreSQLite, "").start()
	id, marker := s.authorityID(), s.cfg.Store.MarkerPath
	s.stop()
	s.cfg.Store.MarkerPath = filepath.Join(filepath.Dir(marker), setup.PostgresMarkerFile)
	s.useEmptyStore(StorePostgres)
	require.True(t, s.startRefused().Empty)
	_, err := Recover(t.Context(), s.cfg, "moved to Postgres", zap.NewNop())
	require.NoError(t, err)
	require.Equal(t, id, s.start().authorityID())

	s.stop()
	s.useEmptyStore(StoreSQLite)
	require.True(t, s.startRefused().Empty)
	require.NoError(t, os.Remove(marker))
	require.NotEqual(t, id, s.start().authorityID(), "without a marker it is a new authority")
}
