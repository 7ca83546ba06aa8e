package saga_test

import (
	"context"
	"testing"
	"time"

	"github.com/oklog/ulid/v2"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/types/known/durationpb"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/sidecar/client"
	"github.com/forgeyard/concurrency/sidecar/client/saga"
	"github.com/forgeyard/concurrency/sidecar/internal/sidecartest"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// bench has two domains, east and west, and asks for prod in both.
type bench struct {
	east, west domain
	saga.Domains
	saga.Request
}

func setup(t *testing.T) bench {
	t.Helper()
	b := bench{east: newDomain(t), west: newDomain(t)}
	b.Domains = saga.Domains{"east": b.east.Domain, "west": b.west.Domain}
	b.Request = saga.Request{Places: []saga.Place{place("west", "prod"), place("east", "prod")}, Within: patience}
	return b
}

// nothing is left in either domain.
func (b bench) nothing(t *testing.T) {
	t.Helper()
	for _, d := range []domain{b.east, b.west} {
		require.Zero(t, d.reservations())
		require.Zero(t, d.holds(t))
	}
}

func TestI8_NothingIsHeldWhileAScopeIsBusy(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.west.sidecar.Authority.Occupy(place("west", "prod").Scope)
	got := make(chan *saga.Held, 1)
	go func() {
		h, err := b.Acquire(within(t), b.Request)
		if err != nil {
			t.Errorf("acquire: %v", err)
		}
		got <- h
	}()
	for range 3 {
		<-b.west.api.listed
	}
	require.Equal(t, 1, b.east.reservations())
	require.Equal(t, 1, b.west.reservations())
	require.Zero(t, b.east.holds(t))
	require.Zero(t, b.west.holds(t))
	b.west.sidecar.Authority.Vacate(place("west", "prod").Scope)
	require.NotNil(t, <-got)
	require.Equal(t, 1, b.east.holds(t))
	require.Equal(t, 1, b.west.holds(t))
}

func TestWhoIsWaitedForInVainIsNamed(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.west.sidecar.Authority.Occupy(place("west", "prod").Scope)
	b.Within = 300 * time.Millisecond
	_, err := b.Acquire(within(t), b.Request)
	var busy *client.BusyError
	require.ErrorAs(t, err, &busy)
	require.Equal(t, "web-42", busy.Holder.Holder.ID)
	require.Equal(t, "busy", busy.Cause)
	require.ErrorContains(t, err, "await acme/environment:prod in west: not within 300ms: acme/environment:prod is held by deployment:web-42 on node node-b")
	b.nothing(t)

	b.west.sidecar.Authority.Vacate(place("west", "prod").Scope)
	_, err = b.west.api.CreateReservation(t.Context(), &pb.CreateReservationRequest{CommandId: ulid.Make().String(), On: "acme/environment:prod", Owner: "run 8", Last: durationpb.New(time.Hour)})
	require.NoError(t, err)
	_, err = b.Acquire(within(t), b.Request)
	var refused *client.RefusedError
	require.ErrorAs(t, err, &refused)
	require.Equal(t, string(lease.ReservationConflict), refused.Reason)
	require.ErrorContains(t, err, "of run 8 from")
	require.Zero(t, b.east.reservations())
	require.Equal(t, 1, b.west.reservations(), "that of run 8")
}

func TestARefusedHoldGivesBackTheOthers(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.west.sidecar.Authority.Reject(place("west", "prod").Scope, lease.Answer{Code: lease.Rejected, Reason: lease.ScopeBlocked, Detail: "its holder went silent"})
	_, err := b.Acquire(within(t), b.Request)
	var refused *client.RefusedError
	require.ErrorAs(t, err, &refused)
	require.Equal(t, string(ownership.Blocked), refused.Reason)
	require.Equal(t, lease.Released, (<-b.east.sidecar.Authority.Releases()).Why)
	b.nothing(t)
}

func TestALostAnswerLeavesNoPromise(t *testing.T) {
	t.Parallel()
	t.Run("it is asked for again", func(t *testing.T) {
		t.Parallel()
		b := setup(t)
		b.west.api.onLoss.Store(new(func() {}))
		_, err := b.Acquire(within(t), b.Request)
		require.NoError(t, err)
		b.west.sidecar.Authority.AsOperator(func(op sidecartest.Operator) { require.Equal(t, 1, op.CountReservations(true)) })
	})
	t.Run("the caller gives up meanwhile", func(t *testing.T) {
		t.Parallel()
		b := setup(t)
		ctx, giveUp := context.WithCancel(within(t))
		b.west.api.onLoss.Store(new(func() { giveUp() }))
		_, err := b.Acquire(ctx, b.Request)
		require.ErrorIs(t, err, context.Canceled)
		require.ErrorIs(t, err, client.ErrUnreachable)
		b.nothing(t)
	})
}

func TestFC27_TheLossOfOnePartEndsTheContextOfAll(t *testing.T) {
	t.Parallel()
	b := setup(t)
	h, err := b.Acquire(within(t), b.Request)
	require.NoError(t, err)
	west, err := h.Of(place("west", "prod"))
	require.NoError(t, err)
	require.NotZero(t, west.Token())
	_, err = h.Of(place("west", "staging"))
	require.Error(t, err)

	b.west.sidecar.Authority.ForceRelease(place("west", "prod").Scope, "sre01", "it hangs")
	<-h.Context().Done()
	var lost *client.LostError
	require.ErrorAs(t, context.Cause(h.Context()), &lost)
	require.ErrorContains(t, context.Cause(h.Context()), "acme/environment:prod in west: ")
	require.Equal(t, 1, b.east.holds(t), "until it is released")
	_, err = h.Release(within(t))
	require.ErrorIs(t, err, lost)
	require.ErrorContains(t, err, "acme/environment:prod in west: ")
	require.Equal(t, lease.Released, (<-b.east.sidecar.Authority.Releases()).Why)
}

func TestReleaseChecked_ReturnsTheLossOfOnePlace(t *testing.T) {
	t.Parallel()
	b := setup(t)
	h, err := b.Acquire(within(t), b.Request)
	require.NoError(t, err)
	b.west.sidecar.Authority.ForceRelease(place("west", "prod").Scope, "sre01", "it hangs")
	<-h.Context().Done()
	_, err = h.ReleaseChecked(within(t))
	require.ErrorAs(t, err, new(*client.LostError))
	require.ErrorContains(t, err, "acme/environment:prod in west: ")
	require.Equal(t, lease.Released, (<-b.east.sidecar.Authority.Releases()).Why)
}

func TestContext_HasTheCallersValuesAndOutlivesItsContext(t *testing.T) {
	t.Parallel()
	type loggerKey struct{}
	b := setup(t)
	ctx, cancel := context.WithCancel(context.WithValue(within(t), loggerKey{}, "logger"))
	h, err := b.Acquire(ctx, b.Request)
	cancel()
	require.NoError(t, err)
	west, err := h.Of(place("west", "prod"))
	require.NoError(t, err)
	for _, held := range []context.Context{h.Context(), west.Context()} {
		require.Equal(t, "logger", held.Value(loggerKey{}))
		require.NoError(t, held.Err())
	}
	_, err = h.Release(within(t))
	require.NoError(t, err)
}

func TestWhatNobodyKnowsIsNotAskedFor(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.Places = append(b.Places, place("north", "prod"))
	_, err := b.Acquire(within(t), b.Request)
	require.ErrorContains(t, err, "acme/environment:prod in north: the domain is not known")
	_, err = b.Acquire(within(t), saga.Request{})
	require.ErrorContains(t, err, "no place")
	b.nothing(t)
}

func TestAcquire_AsksForTheGraceOnlyOnRequest(t *testing.T) {
	t.Parallel()
	for _, asks := range []bool{false, true} {
		b := setup(t)
		b.Grace = asks
		held, err := b.Acquire(within(t), b.Request)
		require.NoError(t, err)
		for _, p := range b.Places {
			hold, err := held.Of(p)
			require.NoError(t, err)
			require.Equal(t, asks, hold.Current().GraceUntil != 0)
		}
	}
}
