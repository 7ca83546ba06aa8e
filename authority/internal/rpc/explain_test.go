package rpc_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/oklog/ulid/v2"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/durationpb"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
)

func (b *bench) explainScope(scope string) (state, advice string) {
	b.t.Helper()
	got, err := b.as("reader").ExplainScope(b.t.Context(), &pb.ExplainScopeRequest{Scope: scope})
	require.NoError(b.t, err)
	return got.GetState(), strings.Join(got.GetAdvice(), "\n")
}

// A set that waits keeps its free scopes for as long as it goes first: nobody is told
// that he could have them (FC-85).
func TestFC85_AFreeScopeThatIsKeptForASetNamesWhoGoesFirst(t *testing.T) {
	t.Parallel()
	b := setup(t)
	const free, busy = "acme/environment:free-1", "acme/environment:free-2"
	a, other := b.join("node-a", "acme"), b.join("node-b", "acme")
	a.command(&pb.Command{Action: &pb.Command_Release{Release: &pb.Release{Lease: ref(a.hold(free)), Why: "released"}}})
	state, advice := b.explainScope(free)
	require.Equal(t, "free", state)
	require.Contains(t, advice, "Acquire it with: forgeyard run")

	held := a.hold(busy)
	set := acquireCommand(free)
	m := set.GetAcquire()
	m.Request = ulid.Make().String()
	m.Wait = durationpb.New(time.Hour)
	m.Holder.Id = "the set"
	m.More = []*pb.Ask{{Scope: busy, LeaseId: ulid.Make().String()}}
	require.Equal(t, "queued", other.command(set).GetAnswer().GetCode())
	state, advice = b.explainScope(free)
	require.Equal(t, "kept", state)
	require.Contains(t, advice, `The scope is set aside for controller:the set on node node-b`)
	require.Contains(t, advice, "is served first when these are free too: "+busy+". It waits for a set of 2 scopes, and no job may pass it unless the policy sets pass_for. Your request would wait behind it")
	require.NotContains(t, advice, "Acquire it with")
	require.Equal(t, "queued", func() string {
		c := acquireCommand(free)
		c.GetAcquire().Request, c.GetAcquire().Wait = ulid.Make().String(), durationpb.New(time.Hour)
		return a.command(c).GetAnswer().GetCode()
	}(), "it is so")

	a.command(&pb.Command{Action: &pb.Command_Release{Release: &pb.Release{Lease: ref(held), Why: "released"}}})
	<-other.nudged // that release had not locked the free scope: a second check grants the set
	state, _ = b.explainScope(free)
	require.Equal(t, "owned", state)
}

func TestFC38_ExplainShowsTheHighestOrdinalThatSucceeded(t *testing.T) {
	t.Parallel()
	b := setup(t)
	a := b.join("node-a", "acme")
	c := acquireCommand(queued)
	c.GetAcquire().Ordinal = 7
	held := a.command(c).GetAnswer()
	require.Equal(t, "claimed", a.claim(held).GetCode())
	_, advice := b.explainScope(queued)
	require.Contains(t, advice, "Ordinal 7 has started and has not succeeded")
	require.Contains(t, advice, "forgeyard lower-ordinal "+queued+" --from 7 ")
	a.command(&pb.Command{Action: &pb.Command_Release{Release: &pb.Release{Lease: ref(held), Why: "released", Succeeded: true}}})
	_, advice = b.explainScope(queued)
	require.Contains(t, advice, "The highest successful ordinal is 7. Runs with a lower ordinal are refused.")
	require.Contains(t, advice, "forgeyard lower-ordinal "+queued+" --from 7 ")
}

// A mistyped ordinal shuts everybody out for good, unless somebody takes it back.
func TestFC38_AMistypedOrdinalIsTakenBackByAPerson(t *testing.T) {
	t.Parallel()
	b := setup(t)
	a := b.join("node-a", "acme")
	deploy := func(ordinal uint64) *pb.Answer {
		c := acquireCommand(queued)
		c.GetAcquire().Ordinal = ordinal
		held := a.command(c).GetAnswer()
		if held.GetCode() == "acquired" {
			require.Equal(t, "claimed", a.claim(held).GetCode())
			a.command(&pb.Command{Action: &pb.Command_Release{Release: &pb.Release{Lease: ref(held), Why: "released", Succeeded: true}}})
		}
		return held
	}
	require.Equal(t, "acquired", deploy(20261217).GetCode())
	require.Equal(t, "outdated", deploy(413).GetReason())

	lower := func(from, to uint64, reason string) *pb.LowerOrdinalRequest {
		return &pb.LowerOrdinalRequest{CommandId: ulid.Make().String(), Scope: queued, From: from, To: &to, Reason: reason}
	}
	for name, tc := range map[string]struct {
		who  string
		r    *pb.LowerOrdinalRequest
		code codes.Code
		says string
	}{
		"no role":       {"reader", lower(20261217, 412, "x"), codes.PermissionDenied, "lacks the role concurrency.force_release"},
		"no reason":     {"sre", lower(20261217, 412, " "), codes.InvalidArgument, "reason"},
		"other tenant":  {"umbrella", lower(20261217, 412, "x"), codes.NotFound, queued},
		"higher":        {"sre", lower(20261217, 20261218, "x"), codes.InvalidArgument, "to 20261218: must be below 20261217"},
		"not seen":      {"sre", lower(9, 0, "x"), codes.Aborted, "from 9: the highest ordinal that has succeeded is 20261217"},
		"no command id": {"sre", &pb.LowerOrdinalRequest{CommandId: "1", Scope: queued, From: 20261217, To: new(uint64), Reason: "x"}, codes.InvalidArgument, "must be a ULID"},
		"to is absent":  {"sre", &pb.LowerOrdinalRequest{CommandId: ulid.Make().String(), Scope: queued, From: 20261217, Reason: "x"}, codes.InvalidArgument, "to"},
	} {
		_, err := b.as(tc.who).LowerOrdinal(t.Context(), tc.r)
		require.Equal(t, tc.code, status.Code(err), "%s: %v", name, err)
		require.ErrorContains(t, err, tc.says, name)
	}
	require.Equal(t, "outdated", deploy(413).GetReason())

	taken, err := b.as("sre").LowerOrdinal(t.Context(), lower(20261217, 412, "the date"))
	require.NoError(t, err)
	require.Equal(t, "done", taken.GetAnswer().GetCode())
	again, err := b.as("sre").LowerOrdinal(t.Context(), lower(20261217, 412, "the date"))
	require.NoError(t, err)
	require.Equal(t, "already-ended", again.GetAnswer().GetCode())
	require.Equal(t, "outdated", deploy(411).GetReason())
	require.Equal(t, "acquired", deploy(413).GetCode())
	audit, err := b.as("reader").ListAudit(t.Context(), &pb.ListAuditRequest{Scope: queued})
	require.NoError(t, err)
	require.True(t, slices.ContainsFunc(audit.GetEntries(), func(e *pb.AuditEntry) bool {
		return e.GetAction() == "ordinal-lowered" && e.GetActor() == "person:sre" && e.GetReason() == "from 20261217 to 412: the date"
	}))
}

// An operator has no heartbeat: the claim lives until it expires.
func TestAPersonsClaimIsAliveUntilItsTimeIsOver(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.join("node-a", "acme").hold(prod)
	b.expire()
	_, err := b.as("sre").ReconcileScope(t.Context(), &pb.ReconcileScopeRequest{
		CommandId: ulid.Make().String(),
		Scope:     prod,
		Reason:    "on call",
		KeepFor:   durationpb.New(2 * time.Minute),
	})
	require.NoError(t, err)
	row := func() *pb.LeaseRow {
		list, err := b.as("reader").ListLeases(t.Context(), &pb.ListLeasesRequest{Scope: prod})
		require.NoError(t, err)
		require.Len(t, list.GetLeases(), 1)
		return list.GetLeases()[0]
	}
	b.clock.Advance(time.Minute)
	require.True(t, row().GetAlive())
	require.Equal(t, time.Minute, row().GetExpiresIn().AsDuration())
	_, advice := b.explainScope(prod)
	require.Contains(t, advice, `person:sre claimed the scope for reconciliation at`)
	require.Contains(t, advice, "The claim expires in 1m0s.")
	b.clock.Advance(time.Minute)
	require.False(t, row().GetAlive())
	_, advice = b.explainScope(prod)
	require.Contains(t, advice, "That claim has expired.")
	b.reopenAsAdvised("sre", prod)
}

// A forced release kills the command, so its node reports an unknown outcome. Waiting for
// that node does not help.
func TestFC85_ExplainPromisesNoReopeningAfterAForcedRelease(t *testing.T) {
	t.Parallel()
	b := setup(t)
	a := b.join("node-a", "acme")
	held := a.hold(prod)
	_, whileOwned := b.explainScope(prod)
	_, err := b.as("sre").ForceRelease(t.Context(), &pb.ForceReleaseRequest{CommandId: ulid.Make().String(), Scope: prod, Epoch: held.GetEpoch(), Reason: "stuck"})
	require.NoError(t, err)
	_, whileDraining := b.explainScope(prod)
	a.command(&pb.Command{Action: &pb.Command_Release{Release: &pb.Release{Lease: ref(held), Why: "released", UnknownEffects: 1}}})

	state, advice := b.explainScope(prod)
	require.Equal(t, "blocked-for-reconciliation", state)
	require.NotContains(t, advice, "by itself")
	require.Contains(t, advice, "the outcome of 1 of its effects is unknown.")
	require.Contains(t, whileOwned, "blocked instead, until somebody")
	require.Contains(t, whileDraining, "blocked instead, until somebody")
}

func TestFC85_ExplainSaysThatASilentNodeCanStillReopenItsScope(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.join("node-a", "acme").hold(prod)
	b.expire()
	_, advice := b.explainScope(prod)
	require.Contains(t, advice, "reopens by itself")
}

func TestExplain_BriefHasTheNextCommandAndNotTheReason(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.join("node-a", "acme").hold(prod)
	explain := func() *pb.ExplainScopeResponse {
		x, err := b.as("admin").ExplainScope(t.Context(), &pb.ExplainScopeRequest{Scope: prod})
		require.NoError(t, err)
		return x
	}
	x := explain()
	require.Equal(t, fmt.Sprintf(`forgeyard force-release %s --epoch %d --reason "<why>"`, prod, x.GetEpoch()), x.GetBrief().GetCommand())
	inOrder := strings.Join(x.GetBrief().GetAdvice(), "\n") + " " + x.GetBrief().GetCommand()
	require.Equal(t, strings.Join(x.GetAdvice(), "\n"), inOrder, "no consequence comes before its proposal")
	require.Regexp(t, `since \d{4}-\d\d-\d\d \d\d:\d\d:\d\d UTC`, inOrder)

	b.expire()
	x = explain()
	brief := strings.Join(x.GetBrief().GetAdvice(), "\n")
	require.Contains(t, strings.Join(x.GetAdvice(), "\n"), x.GetReason())
	require.NotContains(t, brief, x.GetReason())
	require.Contains(t, brief, "the killed command keeps the scope blocked")
	require.Regexp(t, "Check the provider, then:$", brief)
	require.Equal(t, fmt.Sprintf("forgeyard reopen %s --epoch %d --without node-a --seen TEXT", prod, x.GetEpoch()), x.GetBrief().GetCommand())
}
