package rpc_test

import (
	"testing"
	"time"

	"github.com/oklog/ulid/v2"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/types/known/durationpb"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/scope"
)

const queued = "acme/environment:free-1"

// queueFor asks for a scope with a timeout of an hour and returns the request.
func (s *sidecar) queueFor(scope, holder string, priority int32) string {
	s.t.Helper()
	c := acquireCommand(scope)
	a := c.GetAcquire()
	a.Request = ulid.Make().String()
	a.Wait = durationpb.New(time.Hour)
	a.Priority = priority
	a.Holder.Id = holder
	require.Equal(s.t, "queued", s.command(c).GetAnswer().GetCode())
	return a.GetRequest()
}

func (s *sidecar) queuePosition(request string) *pb.Waiting {
	s.t.Helper()
	got := s.roundTrip(&pb.UpFrame{Body: &pb.UpFrame_Waiting{Waiting: &pb.WaitingQuery{Request: request}}})
	require.Nil(s.t, got.GetFault(), got.GetFault().GetMessage())
	return got.GetWaiting()
}

// Who waits is told who has the scope, who goes first and why; a user sees
// the same (FC-85).
func TestFC85_WhoWaitsIsToldHisPlaceAndWhoGoesFirst(t *testing.T) {
	t.Parallel()
	b := setup(t)
	a, other := b.join("node-a", "acme"), b.join("node-b", "acme")
	a.hold(queued)
	a.queueFor(queued, "early", 0)
	b.clock.Advance(time.Second)
	mine := other.queueFor(queued, "mine", 0)
	b.clock.Advance(time.Second)
	a.queueFor(queued, "urgent", 9)

	w := other.queuePosition(mine)
	require.Equal(t, int32(3), w.GetPosition())
	require.Equal(t, "deployer", w.GetHeldBy().GetHolder().GetId())
	require.Equal(t, "queue", w.GetMode())
	why := map[string]string{}
	for _, first := range w.GetAhead() {
		why[first.GetHolder().GetId()] = first.GetWhy()
	}
	require.Equal(t, map[string]string{"early": "came 1s earlier", "urgent": "came 1s later with priority 9, yours is 0"}, why)

	code, list := b.rest("GET", "/v1/concurrency/waiters?scope="+queued, "reader", nil)
	require.Equal(t, 200, code, list)
	require.Len(t, list["waiters"], 3)
	require.Equal(t, "urgent", list["waiters"].([]any)[0].(map[string]any)["holder"].(map[string]any)["id"])
	_, x := b.rest("GET", "/v1/concurrency/explain?scope="+queued, "reader", nil)
	require.InEpsilon(t, 3, x["queued"], 0)
}

func TestAWaiterIsToldHowLongTheScopeIsUsuallyHeld(t *testing.T) {
	t.Parallel()
	b := setup(t)
	a, other := b.join("node-a", "acme"), b.join("node-b", "acme")
	for _, took := range []time.Duration{100, 900, 200} {
		held := a.hold(queued)
		b.clock.Advance(took * time.Millisecond)
		a.command(&pb.Command{Action: &pb.Command_Release{Release: &pb.Release{Lease: ref(held), Why: "released"}}})
	}
	a.hold(queued)
	require.Equal(t, 200*time.Millisecond, other.queuePosition(other.queueFor(queued, "next", 0)).GetUsualDuration().AsDuration())

	const fresh = queued + "-fresh"
	a.hold(fresh)
	require.Nil(t, other.queuePosition(other.queueFor(fresh, "next", 0)).GetUsualDuration())
}

// The grant comes with the set of the session, which it is told to fetch; the
// receipt comes with the claim.
func TestI9_TheNextOneIsToldAsSoonAsTheScopeIsReleased(t *testing.T) {
	t.Parallel()
	b := setup(t)
	a, other := b.join("node-a", "acme"), b.join("node-b", "acme")
	held := a.hold(queued)
	request := other.queueFor(queued, "next", 0)
	require.Equal(t, "waiting", other.apply(request).GetWaiting()[0].GetState())
	a.command(&pb.Command{Action: &pb.Command_Release{Release: &pb.Release{Lease: ref(held), Why: "released"}}})
	nudge := <-other.nudged
	set := other.fetch(request)
	require.Equal(t, nudge.GetVersion().GetVersion(), set.GetVersion().GetVersion())
	require.Equal(t, "granted", set.GetWaiting()[0].GetState())
	granted := set.GetLeases()[0]
	require.Greater(t, granted.GetEpoch(), held.GetEpoch())
	claimed := other.claim(&pb.Answer{Lease: granted, Epoch: granted.GetEpoch()})
	require.Equal(t, "claimed", claimed.GetCode())
	sc, err := scope.Parse(queued)
	require.NoError(t, err)
	require.True(t, b.sealer.Key.Verify(claimed.GetReceipt(), b.sealer.Authority, sc.ID(), epoch.Epoch(granted.GetEpoch()), "node-b"))
}

func TestFC36_ACancelledRequestIsGrantedNothing(t *testing.T) {
	t.Parallel()
	b := setup(t)
	a, other := b.join("node-a", "acme"), b.join("node-b", "acme")
	held := a.hold(queued)
	request := other.queueFor(queued, "next", 0)
	cancel := func() *pb.Answer {
		return other.command(&pb.Command{Action: &pb.Command_Cancel{Cancel: &pb.Cancel{Request: request, Scopes: []string{queued}}}}).GetAnswer()
	}
	require.Equal(t, "done", cancel().GetCode())
	require.Equal(t, "already-ended", cancel().GetCode())
	a.command(&pb.Command{Action: &pb.Command_Release{Release: &pb.Release{Lease: ref(held), Why: "released"}}})
	require.Empty(t, other.fetch(request).GetLeases())
	require.Equal(t, "cancelled", other.queuePosition(request).GetReason())
}

// A sidecar learns from its set of a request that an earlier process of the node made, and
// whose answer that process never stored.
func TestI9_ASetListsTheRequestsThatTheSidecarDoesNotName(t *testing.T) {
	t.Parallel()
	b := setup(t)
	a, other := b.join("node-a", "acme"), b.join("node-b", "acme")
	a.hold(queued)
	request := other.queueFor(queued, "forgotten", 0)
	listed := other.fetch().GetWaiting()
	require.Len(t, listed, 1)
	require.Equal(t, request, listed[0].GetRequest())
	require.Equal(t, []string{queued}, listed[0].GetScopes())
	require.Empty(t, a.fetch().GetWaiting(), "another session")
}
