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

func (b *bench) listBlocked(pattern string) map[string]*pb.ClosedState {
	b.t.Helper()
	list, err := b.as("reader").ListBlocked(b.t.Context(), &pb.ListBlockedRequest{Scope: pattern})
	require.NoError(b.t, err)
	require.Len(b.t, list.GetScopes(), int(list.GetTotal()))
	out := map[string]*pb.ClosedState{}
	for _, s := range list.GetScopes() {
		out[s.GetScope()] = s
	}
	return out
}

func checked(s *pb.ClosedState, resolutions ...*pb.Resolution) *pb.CheckedScope {
	return &pb.CheckedScope{Scope: s.GetScope(), Epoch: s.GetEpoch(), Resolutions: resolutions}
}

func reopening(scopes ...*pb.CheckedScope) *pb.ReopenScopesRequest {
	return &pb.ReopenScopesRequest{CommandId: ulid.Make().String(), Scopes: scopes, Seen: "looked at the provider"}
}

// reopen returns "open" or the reason for each scope.
func (b *bench) reopen(who string, r *pb.ReopenScopesRequest) (results []string) {
	b.t.Helper()
	got, err := pb.NewBlockedServiceClient(b.dialOperatorAPI(who)).ReopenScopes(b.t.Context(), r)
	require.NoError(b.t, err)
	for _, s := range got.GetScopes() {
		results = append(results, s.GetAnswer().GetReason())
		if s.GetOpen() {
			results[len(results)-1] = "open"
		}
	}
	return results
}

func TestI6_OneDecisionOpensOnlyWhatWasSeenAndHasNoUnknownCall(t *testing.T) {
	t.Parallel()
	const clean, changed = "acme/environment:clean", "acme/environment:changed"
	b := setup(t)
	holder := b.join("node-a", "acme")
	call := effectUnder(holder.hold(prod), "started")
	holder.storeEffects(call)
	holder.hold(clean)
	holder.hold(changed)
	b.expire()

	seen := b.listBlocked("")
	require.Len(t, seen, 3)
	require.Len(t, b.listBlocked("acme/environment:c*"), 2)
	risky := seen[prod].GetClosure()
	require.Equal(t, "silent-node", risky.GetCause())
	require.Equal(t, []string{"node-a"}, risky.GetUnreportedNodes())
	require.Equal(t, risky.GetLast().GetEndedAt().AsTime(), risky.GetSince().AsTime())
	require.Equal(t, call.GetId(), risky.GetCalls()[0].GetId())
	require.False(t, risky.GetClean())
	require.True(t, seen[clean].GetClosure().GetClean())
	_, err := b.as("admin").ReconcileScope(t.Context(), &pb.ReconcileScopeRequest{CommandId: ulid.Make().String(), Scope: changed, Reason: "mine"})
	require.NoError(t, err)

	all := reopening(checked(seen[prod]), checked(seen[clean]), checked(seen[changed]), &pb.CheckedScope{Scope: "beta/environment:prod", Epoch: 1})
	want := []string{"unresolved", "open", "wrong-epoch", "denied"}
	require.Equal(t, want, b.reopen("sre", all))
	require.Equal(t, want, b.reopen("sre", all), "a repeat")
	after := b.listBlocked("")
	require.NotContains(t, after, clean)
	require.Equal(t, seen[prod].GetEpoch(), after[prod].GetEpoch(), "a scope that is refused stays as it was")
	require.Nil(t, after[prod].GetClosure().GetPresent())
	require.Equal(t, "person:admin", after[changed].GetClosure().GetPresent().GetHolder().GetId())

	outcome := &pb.Resolution{Effect: call.GetId(), Outcome: "failed", Seen: "not there"}
	require.Equal(t, []string{"open"}, b.reopen("sre", reopening(checked(seen[prod], outcome))))
	next := b.join("node-b", "acme").acquire(prod)
	require.Equal(t, "acquired", next.GetCode())
	require.Greater(t, next.GetEpoch(), seen[prod].GetEpoch()+1, "the person had an epoch between the two holders")
}

func TestI6_AReopeningFromBeforeTheReportLeavesOutNoEffect(t *testing.T) {
	t.Parallel()
	b := setup(t)
	held := b.join("node-a", "acme").hold(prod)
	b.expire()
	before := b.listBlocked("")[prod]
	require.False(t, before.GetChecklist().GetIsFinal())
	require.Equal(t, []string{"node-a"}, before.GetChecklist().GetUnreportedNodes())

	call := effectUnder(held, "unknown")
	account := &pb.Account{Lease: ref(held), UnknownEffects: 1, Left: []*pb.Effect{call}}
	returned := b.join("node-a", "acme")
	require.Equal(t, "done", returned.command(&pb.Command{Action: &pb.Command_Account{Account: account}}).GetAnswer().GetCode())
	namesAll := checked(before)
	namesAll.NamesAllEffects = true
	require.Equal(t, []string{"unresolved"}, b.reopen("sre", reopening(namesAll)))
	without := reopening(checked(before))
	without.WithoutNodes = []string{"node-a"}
	require.Equal(t, []string{"unresolved"}, b.reopen("sre", without))

	after := b.listBlocked("")[prod]
	require.Equal(t, []string{call.GetId()}, after.GetChecklist().GetNeedNoOutcome())
	require.Equal(t, []string{"open"}, b.reopen("sre", reopening(checked(after))))
}

func TestFC51_OneDecisionMustNameTheNodesThatHaveNotReported(t *testing.T) {
	t.Parallel()
	b := setup(t)
	a, old := b.join("node-a", "acme"), b.join("node-b", "acme")
	b.advanceClock(ttl+lockDelay+2*time.Second, a, old)
	held := a.hold(prod)
	b.restoreStore(a, old)
	a.report.Complete = true
	b.advanceClock(maxTTL+lockDelay+2*time.Second, a, old)
	require.Equal(t, "done", a.command(&pb.Command{Action: &pb.Command_Account{Account: &pb.Account{Lease: ref(held)}}}).GetAnswer().GetCode())
	b.collectReports()

	seen := b.listBlocked("")[prod]
	require.Equal(t, "history-cut", seen.GetClosure().GetCause())
	require.Equal(t, []string{"node-b"}, seen.GetClosure().GetSilentNodes())
	require.Equal(t, []string{"unresolved"}, b.reopen("sre", reopening(checked(seen))))
	without := reopening(checked(seen))
	without.WithoutNodes = []string{"node-b"}
	require.Equal(t, []string{"open"}, b.reopen("sre", without))
}

func TestAMalformedReopeningChangesNothing(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.join("node-a", "acme").hold(prod)
	b.expire()
	one := checked(b.listBlocked("")[prod])
	unsaid := reopening(one)
	unsaid.Seen = " "
	for text, r := range map[string]*pb.ReopenScopesRequest{
		"must name 1 to 1000 scopes": reopening(), "must be named once": reopening(one, one), "seen": unsaid,
		"scopes[1].scope": reopening(one, &pb.CheckedScope{Scope: "prod"}),
	} {
		_, err := pb.NewBlockedServiceClient(b.dialOperatorAPI("sre")).ReopenScopes(t.Context(), r)
		require.Equal(t, codes.InvalidArgument, status.Code(err), text)
		require.ErrorContains(t, err, text)
	}
	require.Contains(t, b.listBlocked(""), prod)
}
