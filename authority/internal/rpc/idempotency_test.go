package rpc_test

import (
	"testing"
	"time"

	"github.com/oklog/ulid/v2"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/idempotency"
	"github.com/forgeyard/concurrency/shared/transport/compat"
	"github.com/forgeyard/concurrency/shared/transport/wire"
)

// deployRequest is a request of some tenant; body is what it says.
func deployRequest(tenant, key, body string) *pb.IdempotencyRequest {
	return &pb.IdempotencyRequest{
		Name:   &pb.IdempotencyKey{Tenant: tenant, Operation: "deploy", Subject: prod, Key: key},
		Digest: idempotency.Request{Method: "POST", Body: []byte(body)}.Digest().String(),
	}
}

func (s *sidecar) sendIdempotency(r *pb.IdempotencyRequest) *pb.DownFrame {
	s.t.Helper()
	r.Session, r.Nonce = s.session, s.nonce
	return s.roundTrip(&pb.UpFrame{Body: &pb.UpFrame_Idempotency{Idempotency: r}})
}

// beginAttempt asks to execute and wants this answer.
func (s *sidecar) beginAttempt(r *pb.IdempotencyRequest, code idempotency.Code) *pb.IdempotencyRecord {
	s.t.Helper()
	r.Action = &pb.IdempotencyRequest_Begin{Begin: &pb.BeginAttempt{Attempt: ulid.Make().String()}}
	got := s.sendIdempotency(r)
	require.Nil(s.t, got.GetFault(), got.GetFault().GetMessage())
	require.Equal(s.t, string(code), got.GetIdempotency().GetCode(), got.GetIdempotency().GetDetail())
	return got.GetIdempotency().GetRecord()
}

func (s *sidecar) completeAttempt(r *pb.IdempotencyRequest, attempt string, state idempotency.State, ref string) string {
	s.t.Helper()
	r.Action = &pb.IdempotencyRequest_Complete{Complete: &pb.CompleteAttempt{Attempt: attempt, State: string(state), Ref: ref}}
	got := s.sendIdempotency(r)
	require.Nil(s.t, got.GetFault(), got.GetFault().GetMessage())
	return got.GetIdempotency().GetCode()
}

func TestI7_ARequestOfTwoNodesIsExecutedByOne(t *testing.T) {
	t.Parallel()
	b := setup(t)
	one, two := b.join("node-a", "acme"), b.join("node-b", "acme", "umbrella")
	first := one.beginAttempt(deployRequest("acme", "k", "plan 1"), idempotency.Begun)
	require.Equal(t, "node-a", two.beginAttempt(deployRequest("acme", "k", "plan 1"), idempotency.Running).GetNode())
	require.Nil(t, two.beginAttempt(deployRequest("acme", "k", "plan 2"), idempotency.Conflict))
	two.beginAttempt(deployRequest("umbrella", "k", "plan 2"), idempotency.Begun) // another tenant's (FC-68)
	require.Equal(t, "completed", one.completeAttempt(deployRequest("acme", "k", "plan 1"), first.GetAttempt(), idempotency.Succeeded, "web-42"))
	require.Equal(t, "web-42", two.beginAttempt(deployRequest("acme", "k", "plan 1"), idempotency.Replayed).GetRef())
	inspect := deployRequest("acme", "k", "plan 1")
	inspect.Action = &pb.IdempotencyRequest_Inspect{Inspect: &pb.InspectAttempt{}}
	require.Equal(t, "replayed", two.sendIdempotency(inspect).GetIdempotency().GetCode())

	families, err := b.registry.Gather()
	require.NoError(t, err)
	conflicts := 0.0
	for _, f := range families {
		if f.GetName() == "idempotency_conflict_total" {
			conflicts = f.GetMetric()[0].GetCounter().GetValue()
		}
	}
	require.Equal(t, 1.0, conflicts)
}

// The store's clock is more than a day ahead for some minutes, and the tidying goes on. The
// outcome of a key is as young as before when the clock is right again.
func TestI7_AClockThatIsADayAheadForgetsNoOutcome(t *testing.T) {
	t.Parallel()
	b := setup(t)
	s := b.join("node-a", "acme")
	r := deployRequest("acme", "k", "plan 1")
	first := s.beginAttempt(r, idempotency.Begun)
	require.Equal(t, "completed", s.completeAttempt(r, first.GetAttempt(), idempotency.Succeeded, ""))
	b.clock.StepWall(idempotency.DefaultRetention + time.Minute)
	b.advanceClock(time.Second)
	require.NoError(t, b.chores.Prune(t.Context()))
	b.advanceClock(maxTTL + lockDelay + time.Second) // the expiry pause is over
	require.Zero(t, b.engine.History().Pause)
	require.NoError(t, b.chores.Prune(t.Context()))
	b.clock.StepWall(-idempotency.DefaultRetention - time.Minute)
	b.advanceClock(2*time.Second, s)
	s.beginAttempt(r, idempotency.Replayed)
}

func TestI7_ANodeThatNeverExecutedLeavesTheKeyFree(t *testing.T) {
	t.Parallel()
	b := setup(t)
	one, two := b.join("node-a", "acme"), b.join("node-b", "acme")
	r := deployRequest("acme", "k", "plan 1")
	first := one.beginAttempt(r, idempotency.Begun)
	r.Action = &pb.IdempotencyRequest_Complete{Complete: &pb.CompleteAttempt{
		Attempt: first.GetAttempt(),
		State:   string(idempotency.FailedTerminal),
		Ref:     "no such program",
		Rerun:   true,
	}}
	require.Equal(t, "completed", one.sendIdempotency(r).GetIdempotency().GetCode())
	two.beginAttempt(deployRequest("acme", "k", "plan 1"), idempotency.Begun)
}

func TestAnIntentThatGotTwoKeysHasOneSemanticOperationID(t *testing.T) {
	t.Parallel()
	s := setup(t).join("node-a", "acme")
	first := s.beginAttempt(deployRequest("acme", "k", "plan 1"), idempotency.Begun).GetSemanticOperationId()
	_, err := idempotency.ParseDigest(first)
	require.NoError(t, err)
	require.Equal(t, first, s.beginAttempt(deployRequest("acme", "another", "plan 1"), idempotency.Begun).GetSemanticOperationId())
	require.NotEqual(t, first, s.beginAttempt(deployRequest("acme", "third", "plan 2"), idempotency.Begun).GetSemanticOperationId())
}

func TestI10_NodesUseTheKeysOfTheirTenants(t *testing.T) {
	t.Parallel()
	b := setup(t)
	s := b.join("node-a", "acme")
	s.beginAttempt(deployRequest("umbrella", "k", ""), idempotency.Rejected)
	s.beginAttempt(deployRequest("acme", "k", ""), idempotency.Begun)
	for field, r := range map[string]*pb.IdempotencyRequest{
		"operation": {Name: &pb.IdempotencyKey{Tenant: "acme", Operation: "De ploy", Subject: "x", Key: "k"}, Digest: deployRequest("acme", "k", "").GetDigest()},
		"digest":    {Name: deployRequest("acme", "k", "").GetName(), Digest: "md5:1"},
		"key":       deployRequest("acme", "", ""),
	} {
		r.Action = &pb.IdempotencyRequest_Inspect{Inspect: &pb.InspectAttempt{}}
		f := s.sendIdempotency(r).GetFault()
		require.True(t, f.GetMalformed())
		require.Contains(t, f.GetMessage(), field)
	}

	all, err := b.as("umbrella").ListIdempotency(t.Context(), &pb.ListIdempotencyRequest{})
	require.NoError(t, err)
	require.Empty(t, all.GetRecords())
	_, err = b.as("planner").ListIdempotency(t.Context(), &pb.ListIdempotencyRequest{})
	require.NoError(t, err)
	_, err = b.as("reader").ListIdempotency(t.Context(), &pb.ListIdempotencyRequest{State: "stuck"})
	require.ErrorContains(t, err, `state "stuck": must be one of`)
}

// TestFC66_APersonResolvesWhatALostNodeBegan goes from the node to the audit log.
func TestFC66_APersonResolvesWhatALostNodeBegan(t *testing.T) {
	t.Parallel()
	b := setup(t)
	lost, other := b.join("node-a", "acme"), b.join("node-b", "acme")
	began := lost.beginAttempt(deployRequest("acme", "k", "plan 1"), idempotency.Begun)
	list := func(state string) []*pb.IdempotencyRecord {
		got, err := b.as("reader").ListIdempotency(t.Context(), &pb.ListIdempotencyRequest{State: state})
		require.NoError(t, err)
		return got.GetRecords()
	}
	require.Len(t, list("in-progress"), 1)
	require.Empty(t, list("unknown"))
	b.expire(other)
	require.Empty(t, list("in-progress"))
	require.Equal(t, began.GetAttempt(), list("unknown")[0].GetAttempt(), "also before anybody has asked")

	said := &pb.ResolveIdempotencyRequest{Attempt: began.GetAttempt(), State: "failed-terminal", Seen: "nothing was deployed", Rerun: true}
	for who, code := range map[string]codes.Code{"reader": codes.PermissionDenied, "umbrella": codes.NotFound} {
		_, err := b.as(who).ResolveIdempotency(t.Context(), said)
		require.Equal(t, code, status.Code(err), who)
	}
	other.beginAttempt(deployRequest("acme", "k", "plan 1"), idempotency.IsUnknown)
	for range 2 {
		done, err := b.as("sre").ResolveIdempotency(t.Context(), said)
		require.NoError(t, err)
		require.Equal(t, "person:sre", done.GetRecord().GetResolvedBy())
	}
	said.State, said.Rerun = "succeeded", false
	_, err := b.as("sre").ResolveIdempotency(t.Context(), said)
	require.Equal(t, codes.FailedPrecondition, status.Code(err))
	lines, err := b.as("reader").ListAudit(t.Context(), &pb.ListAuditRequest{Scope: began.GetAttempt()})
	require.NoError(t, err)
	require.Len(t, lines.GetEntries(), 3)
	require.Equal(t, "idempotency-contradicted", lines.GetEntries()[0].GetAction())
	require.Equal(t, "idempotency-resolved", lines.GetEntries()[1].GetAction())
	require.Contains(t, lines.GetEntries()[1].GetReason(), "nothing was deployed")
	other.beginAttempt(deployRequest("acme", "k", "plan 1"), idempotency.Begun)
}

func TestOutcomesAreForgottenAfterTheirRetention(t *testing.T) {
	t.Parallel()
	b := setup(t)
	s := b.join("node-a", "acme")
	first := s.beginAttempt(deployRequest("acme", "k", ""), idempotency.Begun)
	running := s.beginAttempt(deployRequest("acme", "running", ""), idempotency.Begun)
	require.Equal(t, "completed", s.completeAttempt(deployRequest("acme", "k", ""), first.GetAttempt(), idempotency.Succeeded, ""))
	b.clock.Advance(idempotency.DefaultRetention + time.Minute)
	require.NoError(t, b.chores.Prune(t.Context()))
	all, err := b.as("reader").ListIdempotency(t.Context(), &pb.ListIdempotencyRequest{})
	require.NoError(t, err)
	require.Len(t, all.GetRecords(), 1)
	require.Equal(t, running.GetAttempt(), all.GetRecords()[0].GetAttempt())
}

func TestWatchKey_SendsNewsWhenTheExecutionEnds(t *testing.T) {
	t.Parallel()
	b := setup(t)
	executor := b.join("node-a", "acme")
	waiter := b.connect("node-b", "acme")
	register := waiter.registerFrame()
	register.Abilities = compat.List()
	waiter.session = waiter.roundTrip(&pb.UpFrame{Body: &pb.UpFrame_Register{Register: register}}).GetRegistered().GetSession()
	first := executor.beginAttempt(deployRequest("acme", "k", "plan 1"), idempotency.Begun)

	watch := deployRequest("acme", "k", "plan 1")
	watch.Action = &pb.IdempotencyRequest_Inspect{Inspect: &pb.InspectAttempt{Watch: true}}
	require.Equal(t, "running", waiter.sendIdempotency(watch).GetIdempotency().GetCode())
	executor.completeAttempt(deployRequest("acme", "k", "plan 1"), first.GetAttempt(), idempotency.Succeeded, "web-42")

	id := wire.FromKey(watch.GetName()).ID()
	require.Equal(t, id[:], waiter.awaitResponse(0).GetNews().GetEndedKey()) // news has no seq
	require.Equal(t, "replayed", waiter.sendIdempotency(watch).GetIdempotency().GetCode())
}
