package rpc_test

import (
	"testing"
	"time"

	"github.com/oklog/ulid/v2"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/types/known/durationpb"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
)

// waitPatiently queues a request that also waits for a closed scope, and returns its id.
func (s *sidecar) waitPatiently(scope string, priority int32) string {
	c := acquireCommand(scope)
	c.GetAcquire().Wait = durationpb.New(time.Hour)
	c.GetAcquire().Patient = true
	c.GetAcquire().Priority = priority
	require.Equal(s.t, "queued", s.command(c).GetAnswer().GetCode())
	return c.GetAcquire().GetLeaseId()
}

// readBlockID returns the id that both the set and a query have for the only waiting request.
func (s *sidecar) readBlockID(request string) string {
	s.t.Helper()
	listed := s.fetch().GetWaiting()
	require.Len(s.t, listed, 1)
	asked := s.roundTrip(&pb.UpFrame{Body: &pb.UpFrame_Waiting{Waiting: &pb.WaitingQuery{Request: request}}})
	require.Equal(s.t, listed[0].GetBlockId(), asked.GetWaiting().GetBlockId())
	return listed[0].GetBlockId()
}

func TestBlockID_ChangesOnlyWithTheLeasesThatBlock(t *testing.T) {
	t.Parallel()
	b := setup(t)
	waiter := b.join("node-w", "acme")
	b.join("node-a", "acme").hold(prod)
	request := waiter.waitPatiently(prod, 0)
	require.Empty(t, waiter.readBlockID(request), "the scope is only held")

	b.expire(waiter)
	first := waiter.readBlockID(request)
	require.NotEmpty(t, first)

	check := acquireCommand(prod)
	check.GetAcquire().Purpose = "reconcile"
	checker := b.join("node-c", "acme")
	granted := checker.command(check).GetAnswer()
	require.Equal(t, "claimed", checker.claim(granted).GetCode())
	b.expire(waiter)
	require.Equal(t, first, waiter.readBlockID(request), "a check that was lost must not cause the next one")

	next := b.join("node-d", "acme")
	next.waitPatiently(prod, 63)
	_, err := b.as("sre").ReconcileScope(t.Context(), &pb.ReconcileScopeRequest{CommandId: ulid.Make().String(), Scope: prod, Reason: "on call"})
	require.NoError(t, err)
	_, err = b.as("sre").ResolveScope(t.Context(), &pb.ResolveScopeRequest{CommandId: ulid.Make().String(), Scope: prod, Reopen: true, Seen: "all is well"})
	require.NoError(t, err)
	held := next.fetch().GetLeases()
	require.Len(t, held, 1)
	require.Equal(t, "claimed", next.claim(&pb.Answer{Lease: held[0], Epoch: held[0].GetEpoch()}).GetCode())
	b.expire(waiter)
	require.NotContains(t, []string{"", first}, waiter.readBlockID(request))
}
