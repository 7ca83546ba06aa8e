package authority

import (
	"fmt"
	"path/filepath"
	"testing"
	"time"

	"github.com/oklog/ulid/v2"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/forgeyard/concurrency/authority/store"
	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/scope"
)

// inStore opens the store of a site that is stopped.
func (s *testSite) inStore(use func(store.Store)) {
	s.stop()
	db, err := openStore(s.t.Context(), s.cfg, clock.System())
	require.NoError(s.t, err)
	use(db)
	require.NoError(s.t, db.Close())
}

func (s *testSite) shut(r *pb.CreateReservationRequest) {
	r.CommandId, r.Why = ulid.Make().String(), "a test"
	eventually(s.t, func(t require.TestingT) {
		_, err := s.scopes.CreateReservation(s.admin, r)
		require.NoError(t, err)
	})
}

// closings lists what the freezes and drains are on.
func (s *testSite) closings() (on []string) {
	eventually(s.t, func(t require.TestingT) {
		list, err := s.scopes.ListReservations(s.admin, &pb.ListReservationsRequest{})
		require.NoError(t, err)
		for _, r := range list.GetReservations() {
			on = append(on, r.GetOn())
		}
	})
	return on
}

func (s *testSite) moveAcme(to *testSite) {
	eventually(s.t, func(t require.TestingT) {
		_, err := s.HandOver(s.admin, &pb.HandOverRequest{Pattern: "acme/*", Site: to.cfg.Site.Name, Reason: "a test"})
		require.NoError(t, err)
	})
	to.awaitServing()
}

// This test is not parallel, because a site has only 3 s for a response with many scopes.
func TestFreezesDrainsAndOrdinalsGoAlongOnEachStore(t *testing.T) {
	onBothStoresInTurn(t, func(t *testing.T, kind string) {
		const ordinal, scopes = uint64(1<<63 + 7), 250
		east, west := pair(t, kind)
		var b store.Batch
		for i := range scopes {
			sc, err := scope.Parse(fmt.Sprint("acme/environment:eu-", i))
			require.NoError(t, err)
			b.Scopes = append(b.Scopes, sc)
		}
		east.inStore(func(db store.Store) {
			require.NoError(t, db.Transact(t.Context(), b, func(l store.Loaded) (c store.Changes, _ error) {
				for _, rec := range l.Scopes {
					rec.Ordinal = ordinal
					c.Scopes = append(c.Scopes, rec)
				}
				return c, nil
			}))
		})
		east.start().awaitServing()
		if kind == StorePostgres { // both ask, and may unpack at once
			second := &testSite{t: t, cfg: west.cfg, admin: west.admin}
			second.cfg.Store.MarkerPath = filepath.Join(newDirInMemory(t), "memory.json")
			second.start()
		}
		hour := durationpb.New(time.Hour)
		east.shut(&pb.CreateReservationRequest{Kind: "freeze", On: "acme/*-prod", Last: hour})
		east.shut(&pb.CreateReservationRequest{Kind: "freeze", On: "acme/*-lifted", Last: hour})
		east.shut(&pb.CreateReservationRequest{Kind: "drain", On: "acme/environment:kept", Cause: "maintenance"})
		east.shut(&pb.CreateReservationRequest{Kind: "drain", On: "acme/environment:lifted", Cause: "maintenance"})
		east.moveAcme(west)
		require.ElementsMatch(t, east.closings(), west.closings())

		for _, on := range []string{"acme/*-lifted", "acme/environment:lifted"} {
			r := &pb.ReleaseReservationRequest{CommandId: ulid.Make().String(), Reservation: on, Why: "a test"}
			eventually(t, func(t require.TestingT) {
				_, err := west.scopes.ReleaseReservation(west.admin, r)
				require.NoError(t, err)
			})
		}
		lower := &pb.LowerOrdinalRequest{CommandId: ulid.Make().String(), Scope: b.Scopes[0].String(), From: ordinal, To: new(uint64(0)), Reason: "a test"}
		eventually(t, func(t require.TestingT) {
			_, err := west.scopes.LowerOrdinal(west.admin, lower)
			require.NoError(t, err)
		})
		west.moveAcme(east)
		require.ElementsMatch(t, []string{"acme/*-prod", "acme/environment:kept"}, east.closings())
		for _, s := range []*testSite{east, west} {
			s.inStore(func(db store.Store) {
				got, err := db.Ordinals(t.Context(), store.Selection{}, scope.ID{}, scopes)
				require.NoError(t, err)
				require.Len(t, got, scopes-1, s.cfg.Site.Name)
				require.Equal(t, ordinal, got[0].Ordinal)
			})
		}
	})
}
