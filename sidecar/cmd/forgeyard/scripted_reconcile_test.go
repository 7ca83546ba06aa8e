package main

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/types/known/durationpb"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
)

func closedScope() *pb.ClosedState {
	return &pb.ClosedState{Scope: prod, State: "blocked-for-reconciliation", Epoch: 8, Reason: "lease 01JF8Z6M000000000000000000 of deployment web-41 ended: expired"}
}

func leftBehind() *pb.Evidence {
	unsettled := endedLease()
	unsettled.Unsettled, unsettled.EndReason = true, "expired"
	mine := &pb.Lease{Holder: &pb.Holder{Kind: "person", Id: "person:ann"}, Epoch: 9, Purpose: "reconcile", MaxRemaining: durationpb.New(time.Hour)}
	e := &pb.Effect{Id: "01JF8Z6M00000000000000EFF1", Lease: unsettled.GetId(), Scope: prod, Epoch: 7, Node: "node-a", Provider: "cloud", Operation: "put-plan", State: "unknown", StartedAt: at(2)}
	done := &pb.Effect{Id: "01JF8Z6M00000000000000EFF2", Lease: unsettled.GetId(), Scope: prod, Epoch: 7, Node: "node-a", Provider: "cloud", Operation: "delete-plan", State: "reconciled", StartedAt: at(2)}
	closed := closedScope()
	closed.Checklist = &pb.Checklist{NeedOutcome: []string{e.GetId()}}
	return &pb.Evidence{
		Scope:       closed,
		Status:      "blocked",
		Holder:      mine,
		Holders:     []*pb.Lease{mine},
		Unsettled:   []*pb.Lease{unsettled},
		SilentNodes: []string{"node-b", "node-c"},
		Effects: []*pb.ReportedEffect{{Effect: e, ReportedAt: at(3)}, {
			Effect: done, ReportedAt: at(3), ResolvedBy: "person:ann",
			Resolution: &pb.Resolution{Effect: done.GetId(), Outcome: "failed", Seen: "plan 41 is still there"},
		}},
	}
}

func (scripted) ListBlocked(context.Context, *pb.ListBlockedRequest) (*pb.ListBlockedResponse, error) {
	closed := closedScope()
	closed.Closure = &pb.Closure{
		Cause:           "silent-node",
		Since:           at(3),
		Last:            leftBehind().GetUnsettled()[0],
		UnreportedNodes: []string{"node-a"},
		Waiting:         2,
		TurnedAway:      4,
		Clean:           true,
	}
	return &pb.ListBlockedResponse{Scopes: []*pb.ClosedState{closed}, Total: 1}, nil
}

func (scripted) GetEvidence(context.Context, *pb.GetEvidenceRequest) (*pb.GetEvidenceResponse, error) {
	return &pb.GetEvidenceResponse{Evidence: leftBehind()}, nil
}

func (scripted) ReconcileScope(_ context.Context, r *pb.ReconcileScopeRequest) (*pb.ReconcileScopeResponse, error) {
	e, detail := leftBehind(), ""
	if r.GetReason() == "second look" {
		detail = "you have claimed the scope already"
	}
	return &pb.ReconcileScopeResponse{Answer: &pb.Answer{Code: "acquired", Epoch: 9, Lease: e.GetHolder(), Detail: detail}, Evidence: e}, nil
}

func (scripted) ResolveScope(_ context.Context, r *pb.ResolveScopeRequest) (*pb.ResolveScopeResponse, error) {
	detail := "1 effects are left to resolve"
	if r.GetReopen() {
		detail = "the scope is open"
	}
	return &pb.ResolveScopeResponse{Answer: &pb.Answer{Code: "done", Detail: detail}}, nil
}

func (scripted) LowerOrdinal(_ context.Context, r *pb.LowerOrdinalRequest) (*pb.LowerOrdinalResponse, error) {
	return &pb.LowerOrdinalResponse{Answer: &pb.Answer{Code: "done", Detail: fmt.Sprintf("%d, not %d: %s", r.GetTo(), r.GetFrom(), r.GetReason())}}, nil
}

func TestRenderedReconciliation(t *testing.T) {
	t.Parallel()
	config := serveAuthority(t)
	for name, args := range map[string][]string{
		"blocked.txt":         {"concurrency", "blocked"},
		"evidence.txt":        {"concurrency", "evidence", prod},
		"evidence.json":       {"concurrency", "evidence", prod, "-o", "json"},
		"reconcile-again.txt": {"concurrency", "reconcile", prod, "--reason", "second look"},
		"reconcile.txt":       {"concurrency", "reconcile", prod, "--reason", "on call"},
		"resolve.txt":         {"concurrency", "resolve", prod, "--effect", "E1", "--outcome", "failed", "--seen", "nothing there", "--reopen", "all is well"},
		"lower-ordinal.txt":   {"concurrency", "lower-ordinal", prod, "--from", "20261217", "--to", "412", "--reason", "the date"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			code, out, errOut := forgeyard(t, append(args, "--config", config)...)
			require.Zero(t, code, errOut)
			golden(t, name, out)
		})
	}
}

func TestResolveNamesTheFlagThatIsMissing(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		args []string
		says string
	}{
		{[]string{"--effect", "E1", "--seen", "x"}, "--outcome 0 times"},
		{[]string{"--effect", "E1", "--outcome", "maybe", "--seen", "x"}, `--outcome "maybe": must be succeeded, failed or unknown`},
		{[]string{"--effect", "E1", "--outcome", "failed", "--seen", ""}, `--seen "": must describe what you found`},
	} {
		code, _, errOut := forgeyard(t, append([]string{"concurrency", "resolve", prod}, tc.args...)...)
		require.NotZero(t, code)
		require.Contains(t, errOut, tc.says)
	}
}
