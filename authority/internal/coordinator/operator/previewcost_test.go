package operator_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/oklog/ulid/v2"
	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/internal/coordinator/nodes"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/operator"
	"github.com/forgeyard/concurrency/authority/internal/replica/replicatest"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/reservation"
	"github.com/forgeyard/concurrency/shared/scope"
)

var errFullScan = errors.New("this read grows with the store")

// noScanStore rejects the reads of all records of a kind.
type noScanStore struct{ store.Store }

func (noScanStore) Sessions(context.Context) ([]lease.Session, error)     { return nil, errFullScan }
func (noScanStore) OpenEffects(context.Context) ([]lease.Evidence, error) { return nil, errFullScan }

func (s noScanStore) ListReservations(ctx context.Context, f store.ReservationFilter) ([]reservation.Reservation, error) {
	if f.ID == "" {
		return nil, errFullScan
	}
	return s.Store.ListReservations(ctx, f)
}

func (s noScanStore) Unsettled(ctx context.Context, sc scope.Scope, limit int) ([]lease.Lease, error) {
	if sc.IsZero() {
		return nil, errFullScan
	}
	return s.Store.Unsettled(ctx, sc, limit)
}

func TestAForecastReadsOnlyTheRecordsOfItsScopes(t *testing.T) {
	t.Parallel()
	const prod = "acme/environment:prod"
	replicatest.OnBothStores(t, func(t *testing.T, db replicatest.Database) {
		s, admin := db.Open(t, clock.System()), replicatest.Admin()
		r := replicatest.Start(t, replicatest.Config{Store: noScanStore{s}, Clock: clock.System()})
		a, b := r.Register("node-a", ""), r.Register("node-b", "")
		held := a.Hold(prod, "web-6")
		b.Acquire(b.Acquisition(prod, "web-7", time.Hour), lease.Queued)
		released, err := r.Operator.PreviewForceRelease(t.Context(), admin, held.Scope, held.Epoch, false)
		require.NoError(t, err)
		require.Len(t, released.Granted, 1, "the session of the waiter is alive")

		_, _, err = r.Nodes.Release(t.Context(), a.Caller, a.Ref(held), nodes.Ending{Why: lease.Released, Quiescence: lease.Quiescence{Unknown: 1}})
		require.NoError(t, err)
		blocked, err := r.Engine.NewDryRun(t.Context(), held.Scope)
		require.NoError(t, err)
		require.True(t, blocked.Leases[held.ID].Unsettled)

		for on, kind := range map[string]reservation.Kind{prod: reservation.Units, prod + "-eu": reservation.Units, "acme/custom:*": reservation.Freeze, "globex/*": reservation.Freeze} {
			made, _, err := r.Operator.CreateReservation(t.Context(), admin, operator.ReservationRequest{
				CommandID: ulid.Make().String(),
				Kind:      kind,
				On:        on,
				Why:       "release",
				StartsAt:  time.Now().Add(time.Hour),
				For:       time.Hour,
			})
			require.NoError(t, err)
			require.Equal(t, lease.Done, made.Code, made.Detail)
			lifted, err := r.Operator.PreviewReleaseReservation(t.Context(), admin, made.Reservation.ID)
			require.NoError(t, err)
			require.Empty(t, lifted.Rejections, on)
		}
		found, err := s.ReservationsOn(t.Context(), []scope.Scope{held.Scope})
		require.NoError(t, err)
		require.Len(t, found, 2)
		require.ElementsMatch(t, []string{prod, "acme/custom:*"}, []string{found[0].On, found[1].On})
	})
}
