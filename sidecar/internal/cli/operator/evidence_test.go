package operator

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/sidecar/internal/cli/show"
)

// A heading without rows reads like an answer that was cut off, and only a person who
// resolves a scope holds it for a given time.
func TestEvidenceOfARunningJobWithoutEffects(t *testing.T) {
	t.Parallel()
	g := &show.Grid{}
	writeEvidence(g, &pb.Evidence{
		Complete: true,
		Scope:    &pb.ClosedState{Scope: prod, State: "open", Epoch: 8},
		Holders:  []*pb.Lease{{Holder: &pb.Holder{Kind: "run", Id: "web-42"}, Epoch: 8}},
	})
	require.Equal(t, prod+" is open (epoch 8)\n  held by run:web-42\n\neffects reported: none", strings.Join(g.Lines(), "\n"))
}

func TestEvidence_ADueResetIsNoUncleanEnd(t *testing.T) {
	t.Parallel()
	const board = "acme/device:board-1"
	due := &pb.Lease{Scope: board, Holder: &pb.Holder{Kind: "run", Id: "night"}, Epoch: 8, Unsettled: true, Marks: map[string]string{"reset-due": ""}}
	g := &show.Grid{}
	writeEvidence(g, &pb.Evidence{Complete: true, Scope: &pb.ClosedState{Scope: board, State: "blocked", Epoch: 8}, Unsettled: []*pb.Lease{due}})
	text := strings.Join(g.Lines(), "\n")
	require.Contains(t, text, "no reset has followed run:night (epoch 8")
	require.NotContains(t, text, "unclean")
}

func TestDescribeClosure_NamesTheOnlyEffectOnce(t *testing.T) {
	t.Parallel()
	const prod = "acme/environment:prod"
	write := &pb.Effect{Id: "E1", Scope: prod, Provider: "plans", Operation: "POST /rollouts", State: "unknown", Status: 202}
	closure := &pb.Closure{Cause: causeUnknownOutcome, Calls: []*pb.Effect{write}}
	closed := &pb.ClosedState{Scope: prod, State: "blocked-for-reconciliation", Reason: "node a went silent", Closure: closure}
	require.Len(t, describeClosure(closed), 1)
	require.Contains(t, describeClosure(closed)[0], prod+" is blocked: POST /rollouts at plans got 202")
	closure.Cause = "silent-node"
	require.Len(t, describeClosure(closed), 2)
}
