package operator

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/sidecar/internal/cli/show"
)

func TestFormatScopeState_NamesAResetAndTheQueueOfDevices(t *testing.T) {
	t.Parallel()
	waiting := &pb.ExplainScopeResponse{Scope: "acme/device:a1", State: "blocked-for-reconciliation", Epoch: 8, Resetting: true}
	require.Equal(t, "acme/device:a1 waits for its reset (epoch 8)", formatScopeState(waiting))
	queue := &pb.ExplainScopeResponse{Scope: "acme/device:@any", State: "free"}
	require.Equal(t, "acme/device:@any is the queue for any device", formatScopeState(queue))
}

func TestPolicyValues_EachViewShowsEveryKeyOnce(t *testing.T) {
	t.Parallel()
	values := []*pb.PolicyValue{
		{Key: "requirement", Value: "exclusive", Source: "policy.rules[0]"},
		{Key: "future_key", Value: "7", Source: "policy.rules[1]"},
	}
	explanation := &pb.ExplainScopeResponse{PolicyValues: values}
	preview := &pb.PreviewResponse{Decisions: []*pb.Decision{{PolicyValues: values}}}
	for _, c := range []struct {
		name  string
		width int
		write func(*show.Grid)
		want  string
	}{
		{"preview in a pipe", 0, func(g *show.Grid) { writePreview(g, preview) }, `future_key +7 +policy.rules\[1\]`},
		{"preview on a terminal", 80, func(g *show.Grid) { writePreview(g, preview) }, `future_key +7 +policy.rules\[1\]`},
		{"explain in a pipe", 0, func(g *show.Grid) { writeScopeExplanation(g, explanation) }, `policy.rules\[1\] sets future_key: 7`},
		{"explain on a terminal", 80, func(g *show.Grid) { writeBriefExplanation(g, explanation, nil) }, `policy: .*, future_key=7`},
	} {
		t.Run(c.name, func(t *testing.T) {
			g := &show.Grid{Width: c.width}
			c.write(g)
			var out strings.Builder
			require.NoError(t, g.Write(&out))
			require.Regexp(t, c.want, out.String())
			require.Equal(t, 1, strings.Count(out.String(), "requirement"))
		})
	}
}

func TestScopeExplanation_NamesEachHolderOnce(t *testing.T) {
	t.Parallel()
	first := &pb.Summary{Holder: &pb.Holder{Kind: "run", Id: "a"}, Epoch: 1}
	second := &pb.Summary{Holder: &pb.Holder{Kind: "run", Id: "b"}, Epoch: 2}
	g := &show.Grid{}
	writeScopeExplanation(g, &pb.ExplainScopeResponse{Holder: first, Holders: []*pb.Summary{first, second}, DrainReason: "force-released"})
	out := strings.Join(g.Lines(), "\n")
	require.Equal(t, 2, strings.Count(out, "held by run:"), out)
	require.Equal(t, 1, strings.Count(out, "is being ended"), out)
}
