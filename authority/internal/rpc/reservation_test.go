package rpc_test

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/oklog/ulid/v2"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/forgeyard/concurrency/authority/store"
	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/rules/reservation"
)

const board = "acme/device:board-1"

// timeIn is a moment from now on, on the bench's clock.
func (b *bench) timeIn(d time.Duration) *timestamppb.Timestamp {
	return timestamppb.New(b.clock.Now().Add(d))
}

// createReservation makes a reservation as the planner.
func (b *bench) createReservation(r *pb.CreateReservationRequest) (*pb.Reservation, error) {
	r.CommandId = ulid.Make().String()
	made, err := b.as("planner").CreateReservation(b.t.Context(), r)
	return made.GetReservation(), err
}

func (b *bench) releaseReservation(id, why string) *pb.Reservation {
	b.t.Helper()
	over, err := b.as("planner").ReleaseReservation(b.t.Context(), &pb.ReleaseReservationRequest{CommandId: ulid.Make().String(), Reservation: id, Why: why})
	require.NoError(b.t, err)
	return over.GetReservation()
}

func hour() *durationpb.Duration { return durationpb.New(time.Hour) }

func TestFC86_ReservationsNeedTheirOwnRightAndTenant(t *testing.T) {
	t.Parallel()
	b := setup(t)
	for name, tc := range map[string]struct {
		who  string
		r    *pb.CreateReservationRequest
		code codes.Code
		text string
	}{
		"no role":        {"sre", &pb.CreateReservationRequest{On: board, Last: hour()}, codes.PermissionDenied, "concurrency.reservation.manage"},
		"other tenant":   {"planner", &pb.CreateReservationRequest{On: "umbrella/device:b", Last: hour()}, codes.NotFound, "tenant umbrella"},
		"other pattern":  {"planner", &pb.CreateReservationRequest{Kind: "freeze", On: "umbrella/*", Why: "x", Last: hour()}, codes.NotFound, "tenant umbrella"},
		"every tenant":   {"acme-admin", &pb.CreateReservationRequest{Kind: "freeze", On: "*", Why: "x", Last: hour()}, codes.InvalidArgument, `on "*"`},
		"no end":         {"planner", &pb.CreateReservationRequest{On: board}, codes.InvalidArgument, "expires_at"},
		"two ends":       {"planner", &pb.CreateReservationRequest{On: board, Last: hour(), ExpiresAt: b.timeIn(time.Hour)}, codes.InvalidArgument, `last "1h"`},
		"too many units": {"planner", &pb.CreateReservationRequest{On: board, Units: 2, Last: hour()}, codes.InvalidArgument, `units "2": must be 1 to 1, the capacity`},
		"no reason":      {"planner", &pb.CreateReservationRequest{Kind: "drain", On: board, Cause: "retired"}, codes.InvalidArgument, `why ""`},
		"no cause":       {"planner", &pb.CreateReservationRequest{Kind: "drain", On: board, Why: "x"}, codes.InvalidArgument, `cause "": must be maintenance, unhealthy, retired or other`},
	} {
		tc.r.CommandId = ulid.Make().String()
		_, err := b.as(tc.who).CreateReservation(t.Context(), tc.r)
		require.Equal(t, tc.code, status.Code(err), "%s: %v", name, err)
		require.ErrorContains(t, err, tc.text, name)
	}
	list, err := b.as("reader").ListReservations(t.Context(), &pb.ListReservationsRequest{Ended: true})
	require.NoError(t, err)
	require.Empty(t, list.GetReservations())
}

func TestReservationConflictNamesTheOtherOverTheAPI(t *testing.T) {
	t.Parallel()
	b := setup(t)
	mine, err := b.createReservation(&pb.CreateReservationRequest{On: board, Owner: "run 7", StartsAt: b.timeIn(time.Hour), Last: hour()})
	require.NoError(t, err)
	require.Equal(t, "pending", mine.GetState())
	_, err = b.createReservation(&pb.CreateReservationRequest{On: board, Last: durationpb.New(2 * time.Hour)})
	require.Equal(t, codes.Aborted, status.Code(err))
	answer, ok := status.Convert(err).Details()[0].(*pb.Answer)
	require.True(t, ok)
	require.Equal(t, "run 7", answer.GetTaken()[0].GetOwner())
	require.Equal(t, mine.GetStartsAt().AsTime(), answer.GetTaken()[0].GetFrom().AsTime())

	longer, err := b.as("planner").RenewReservation(t.Context(), &pb.RenewReservationRequest{CommandId: ulid.Make().String(), Reservation: mine.GetId(), Extend: hour()})
	require.NoError(t, err)
	require.Equal(t, mine.GetExpiresAt().AsTime().Add(time.Hour), longer.GetReservation().GetExpiresAt().AsTime())
	require.Equal(t, "released", b.releaseReservation(mine.GetId(), "").GetState())
	require.Equal(t, "released", b.releaseReservation(mine.GetId(), "").GetState(), "a repeat")
	_, err = b.as("planner").RenewReservation(t.Context(), &pb.RenewReservationRequest{CommandId: ulid.Make().String(), Reservation: mine.GetId(), Extend: hour()})
	require.ErrorContains(t, err, "(released)")
}

func TestFreezesOverJSONAndInTheAudit(t *testing.T) {
	t.Parallel()
	b := setup(t)
	freeze := map[string]any{"command_id": ulid.Make().String(), "kind": "freeze", "on": "acme/environment:PROD-*", "why": "no deployments until Monday", "last": "3600s"}
	for range 2 {
		code, made := b.rest(http.MethodPost, "/v1/concurrency/reservations", "planner", freeze)
		require.Equal(t, http.StatusOK, code, "%v", made)
		require.Equal(t, "acme/environment:prod-*", made["reservation"].(map[string]any)["on"])
	}
	code, list := b.rest(http.MethodGet, "/v1/concurrency/reservations?scope=acme/environment:prod-eu", "reader", nil)
	require.Equal(t, http.StatusOK, code)
	require.Len(t, list["reservations"], 1, "a repeat of a command makes no second one")
	_, list = b.rest(http.MethodGet, "/v1/concurrency/reservations?scope=acme/environment:test", "reader", nil)
	require.Empty(t, list["reservations"])
	require.Equal(t, "released", b.releaseReservation("acme/environment:prod-*", "released early").GetState(), "named by its pattern")
	audit, err := b.as("reader").ListAudit(t.Context(), &pb.ListAuditRequest{Scope: "acme/environment:prod-*"})
	require.NoError(t, err)
	require.Equal(t, "freeze-released", audit.GetEntries()[0].GetAction())
	require.Equal(t, "person:planner", audit.GetEntries()[0].GetActor())
	require.Equal(t, "freeze-made", audit.GetEntries()[1].GetAction())
}

// queueWithReservation asks for the scope with a timeout of an hour, also for a closed one.
func (s *sidecar) queueWithReservation(reservation string) string {
	s.t.Helper()
	c := acquireCommand(queued)
	r := c.GetAcquire()
	r.Request = ulid.Make().String()
	r.Wait = hour()
	r.Patient = true
	r.Reservation = reservation
	a := s.command(c).GetAnswer()
	require.Equal(s.t, "queued", a.GetCode(), a.GetDetail())
	return r.GetRequest()
}

// Field case FC-40: Lifting a reservation or raising a capacity woke nobody
// (https://github.com/jenkinsci/lockable-resources-plugin/issues/86).
// Here: Every change that frees capacity grants it to the next waiter.
func TestFC40_WhoWaitsIsGrantedWhenAPromiseEnds(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		made   *pb.CreateReservationRequest
		lifted bool          // by an operator, else by time
		within time.Duration // of that
	}{
		"a reservation is given back":  {&pb.CreateReservationRequest{On: queued, Last: hour()}, true, 0},
		"a reservation expires":        {&pb.CreateReservationRequest{On: queued, Last: durationpb.New(20 * time.Second)}, false, 11 * time.Second},
		"a drain is lifted":            {&pb.CreateReservationRequest{Kind: "drain", On: queued, Cause: "other", Why: "x"}, true, 0},
		"a freeze is lifted":           {&pb.CreateReservationRequest{Kind: "freeze", On: "acme/*", Why: "x", Last: hour()}, true, time.Second},
		"a freeze is over":             {&pb.CreateReservationRequest{Kind: "freeze", On: "acme/*", Why: "x", Last: durationpb.New(20 * time.Second)}, false, 11 * time.Second},
		"the time of its own has come": {&pb.CreateReservationRequest{On: queued, Last: hour()}, false, 11 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := setup(t)
			n := b.join("node-a", "acme")
			b.advanceClock(maxTTL+2*lockDelay, n) // an authority that has just started ends nothing by time
			own := ""
			if name == "the time of its own has come" {
				tc.made.StartsAt = b.timeIn(20 * time.Second)
			}
			made, err := b.createReservation(tc.made)
			require.NoError(t, err)
			if tc.made.StartsAt != nil {
				own = made.GetId()
			}
			request := n.queueWithReservation(own)
			b.advanceClock(10*time.Second, n)
			require.Equal(t, "waiting", n.fetch(request).GetWaiting()[0].GetState())
			if tc.lifted {
				b.releaseReservation(made.GetId(), "over")
			}
			b.advanceClock(tc.within, n)
			set := n.fetch(request)
			require.Equal(t, "granted", set.GetWaiting()[0].GetState(), set.GetWaiting()[0].GetParked())
			require.Len(t, set.GetLeases(), 1)
		})
	}
}

func TestWhoDoesNotWaitForAClosedScopeIsToldAtOnce(t *testing.T) {
	t.Parallel()
	b := setup(t)
	n := b.join("node-a", "acme")
	_, err := b.createReservation(&pb.CreateReservationRequest{Kind: "freeze", On: "acme/*", Why: "release week", Last: hour()})
	require.NoError(t, err)
	c := acquireCommand(queued)
	c.GetAcquire().Wait = hour()
	a := n.command(c).GetAnswer()
	require.Equal(t, "frozen", a.GetReason())
	require.Equal(t, "release week", a.GetReservation().GetWhy())
}

func TestFC85_ExplainSaysWhatKeepsOthersOutAndHowToLiftIt(t *testing.T) {
	t.Parallel()
	b := setup(t)
	explain := func() string {
		x, err := b.as("reader").ExplainScope(t.Context(), &pb.ExplainScopeRequest{Scope: board})
		require.NoError(t, err)
		return strings.Join(x.GetAdvice(), "\n")
	}
	_, err := b.as("reader").ExplainScope(t.Context(), &pb.ExplainScopeRequest{Scope: board})
	require.Equal(t, codes.NotFound, status.Code(err))
	_, err = b.createReservation(&pb.CreateReservationRequest{On: board, StartsAt: b.timeIn(time.Hour), Last: hour()})
	require.NoError(t, err)
	require.Contains(t, explain(), "Planned: reserved for person:planner from")
	require.Contains(t, explain(), "Acquire it with", "nobody is kept out yet")
	_, err = b.createReservation(&pb.CreateReservationRequest{Kind: "drain", On: board, Cause: "unhealthy", Why: "no console"})
	require.NoError(t, err)
	require.Contains(t, explain(), "drained by person:planner without an end: unhealthy, no console. To lift the drain: forgeyard undrain acme/device:board-1")
	require.NotContains(t, explain(), "Acquire it with")
}

func TestAFreezeThatIsOverIsLookedAtByNoGrantAnyMore(t *testing.T) {
	t.Parallel()
	b := setup(t)
	f, err := b.createReservation(&pb.CreateReservationRequest{Kind: "freeze", On: "acme/*", Why: "x", Last: durationpb.New(40 * time.Second)})
	require.NoError(t, err)
	b.advanceClock(45 * time.Second)
	require.NoError(t, b.chores.Prune(t.Context()))
	alive, err := b.store.ListReservations(t.Context(), store.ReservationFilter{})
	require.NoError(t, err)
	require.Empty(t, alive)
	over, err := b.store.ListReservations(t.Context(), store.ReservationFilter{ID: f.GetId(), Ended: true})
	require.NoError(t, err)
	require.Equal(t, reservation.Expired, over[0].State)
	require.Equal(t, f.GetExpiresAt().AsTime(), over[0].EndedAt)
}
