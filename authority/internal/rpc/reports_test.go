package rpc_test

import (
	"testing"
	"time"

	"github.com/oklog/ulid/v2"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
)

// restoreStore simulates a data loss whose recovery an operator ends at once. What the nodes held has ended, and they came again.
func (b *bench) restoreStore(nodes ...*sidecar) {
	b.t.Helper()
	_, err := b.engine.Recover(b.t.Context(), "a dump was put back")
	require.NoError(b.t, err)
	require.NoError(b.t, b.chores.Sweep(b.t.Context()))
	require.NoError(b.t, b.engine.EndManualRecovery(b.t.Context(), *b.engine.DataLoss()))
	for _, s := range nodes {
		s.open()
		require.Equal(b.t, "resumed", s.register().GetCode())
		s.apply()
	}
}

func (b *bench) collectReports() {
	b.t.Helper()
	require.NoError(b.t, b.chores.CollectReports(b.t.Context()))
}

func (b *bench) getEvidence(scope string) *pb.Evidence {
	b.t.Helper()
	got, err := b.as("sre").GetEvidence(b.t.Context(), &pb.GetEvidenceRequest{Scope: scope})
	require.NoError(b.t, err)
	return got.GetEvidence()
}

// claimAndResolve claims the scope and resolves it.
func (b *bench) claimAndResolve(r *pb.ResolveScopeRequest) error {
	b.t.Helper()
	_, err := b.as("sre").ReconcileScope(b.t.Context(), &pb.ReconcileScopeRequest{CommandId: ulid.Make().String(), Scope: prod, Reason: "restored"})
	if err == nil || status.Code(err) == codes.FailedPrecondition { // it has it already
		r.CommandId = ulid.Make().String()
		r.Scope = prod
		r.Reopen = true
		r.Seen = "looked"
		_, err = b.as("sre").ResolveScope(b.t.Context(), r)
	}
	return err
}

func TestFC51_AfterACutNodesAreAskedWhatTheyLeft(t *testing.T) {
	t.Parallel()
	b := setup(t)
	a, other := b.join("node-a", "acme"), b.join("node-b", "acme")
	b.advanceClock(ttl+lockDelay+2*time.Second, a, other) // the pause at the start
	held := a.hold(prod)
	lost := effectUnder(held, "unknown") // under a lease that came later, and that the store has lost
	lost.Lease, lost.Epoch = ulid.Make().String(), held.GetEpoch()+1
	b.restoreStore(a, other)
	a.report.Effects = []*pb.Effect{lost}
	a.report.Complete = true
	other.report.Complete = true
	b.collectReports()
	require.True(t, a.asked.Load().GetLeft())
	require.Equal(t, []string{"node-a", "node-b"}, b.getEvidence(prod).GetSilentNodes(), "their leases may still run: it was not their last word")
	require.Equal(t, lost.GetId(), b.getEvidence(prod).GetEffects()[0].GetEffect().GetId())

	b.advanceClock(maxTTL+lockDelay+2*time.Second, a, other)
	b.collectReports()
	require.Empty(t, b.getEvidence(prod).GetSilentNodes())
	err := b.claimAndResolve(&pb.ResolveScopeRequest{})
	require.Equal(t, codes.FailedPrecondition, status.Code(err))
	require.ErrorContains(t, err, lost.GetId())
	list, err := b.as("sre").ListEffects(t.Context(), &pb.ListEffectsRequest{Scope: prod, State: "unknown"})
	require.NoError(t, err)
	require.Len(t, list.GetEffects(), 1, "the same as in the evidence")
	require.Equal(t, "unknown", a.asked.Load().GetState(), "the node looks for old ones too")
	account := func(s *sidecar, lease string, epoch uint64) string {
		return s.command(&pb.Command{Action: &pb.Command_Account{Account: &pb.Account{Lease: &pb.LeaseRef{Scope: prod, Lease: lease, Epoch: epoch}}}}).GetAnswer().GetCode()
	}
	require.Equal(t, "done", account(a, lost.GetLease(), lost.GetEpoch()), "it has found out meanwhile")
	require.Equal(t, "done", account(a, held.GetLease().GetId(), held.GetEpoch()))
	require.NoError(t, b.claimAndResolve(&pb.ResolveScopeRequest{}))
	require.Equal(t, "acquired", other.acquire(prod).GetCode())
}

// Promise: After an outage, everything recovers without an operator.
// Limit: After a data loss, scopes wait for the reports of the nodes. A restore always needs an operator.
func TestFC51_AScopeReopensByItselfWhenEveryNodeHasSpoken(t *testing.T) {
	t.Parallel()
	b := setup(t)
	a, other := b.join("node-a", "acme"), b.join("node-b", "acme")
	b.advanceClock(ttl+lockDelay+2*time.Second, a, other)
	held := a.hold(prod)
	b.restoreStore(a, other)
	a.report.Complete = true
	b.advanceClock(maxTTL+lockDelay+2*time.Second, a, other)
	require.Equal(t, "done", a.command(&pb.Command{Action: &pb.Command_Account{Account: &pb.Account{Lease: ref(held)}}}).GetAnswer().GetCode())
	b.collectReports()
	require.Equal(t, []string{"node-b"}, b.getEvidence(prod).GetSilentNodes(), "its sidecar is of an earlier version")
	require.ErrorContains(t, b.claimAndResolve(&pb.ResolveScopeRequest{}), "these nodes have not reported since the data loss: node-b")
	require.Equal(t, codes.InvalidArgument, status.Code(b.claimAndResolve(&pb.ResolveScopeRequest{WithoutNodes: []string{"node-b"}})), "a reason is needed")
	require.NoError(t, b.claimAndResolve(&pb.ResolveScopeRequest{WithoutNodes: []string{"node-b"}, WithoutReason: "it ran nothing"}))

	b.restoreStore(a, other)
	other.report.Complete = true
	b.advanceClock(maxTTL+lockDelay+2*time.Second, a, other)
	require.Equal(t, "blocked", other.acquire(prod).GetReason())
	b.collectReports()
	require.Equal(t, "acquired", other.acquire(prod).GetCode())
}

// A node that stopped after the cut, and before it was asked, has not spoken.
func TestFC51_ANodeThatStoppedIsStillWaitedFor(t *testing.T) {
	t.Parallel()
	b := setup(t)
	a, other := b.join("node-a", "acme"), b.join("node-b", "acme")
	b.advanceClock(ttl+lockDelay+2*time.Second, a, other)
	a.hold(prod)
	b.restoreStore(a, other)
	require.Equal(t, "done", a.command(&pb.Command{Action: &pb.Command_Close{Close: &pb.CloseSession{}}}).GetAnswer().GetCode())
	other.report.Complete = true
	b.advanceClock(maxTTL+lockDelay+2*time.Second, other)
	b.collectReports()
	require.Equal(t, []string{"node-a"}, b.getEvidence(prod).GetSilentNodes())
	_, err := b.as("admin").RemoveNode(t.Context(), &pb.RemoveNodeRequest{Node: "node-a", Reason: "scrapped"})
	require.NoError(t, err)
	require.Empty(t, b.getEvidence(prod).GetSilentNodes(), "a person has named it")
}
