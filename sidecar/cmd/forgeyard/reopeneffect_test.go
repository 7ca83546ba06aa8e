package main

import (
	"context"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/sidecar/internal/cli"
)

// unknownEffects is an authority whose blocked scopes have no, one and two effects without an outcome.
type unknownEffects struct{ closing }

func (unknownEffects) ListBlocked(_ context.Context, r *pb.ListBlockedRequest) (*pb.ListBlockedResponse, error) {
	effects := []*pb.Effect{
		{Id: "E1", Lease: "L1", Provider: "plans", Operation: "POST /rollouts", Status: 202},
		{Id: "E2", Lease: "L1", Provider: "dns", Operation: "PUT /\x1b[2J"},
	}
	list := &pb.ListBlockedResponse{}
	for count, name := range []string{"acme/custom:none", "acme/custom:one", "acme/custom:two"} {
		if scope.Match(r.GetScope(), name) {
			closure := &pb.Closure{Calls: effects[:count], Last: &pb.Lease{Id: "L1", EndReason: string(lease.Released), Exclusive: true}}
			closed := &pb.ClosedState{Scope: name, Epoch: 8, Closure: closure}
			closed.Checklist = &pb.Checklist{NeedOutcome: []string{"E1", "E2"}[:count]}
			closed.Forgotten = count == 0
			list.Scopes = append(list.Scopes, closed)
			list.Total++
		}
	}
	return list, nil
}

func (u unknownEffects) ReopenScopes(ctx context.Context, r *pb.ReopenScopesRequest) (*pb.ReopenScopesResponse, error) {
	out, err := u.closing.ReopenScopes(ctx, r)
	for i, s := range out.GetScopes() {
		switch {
		case !s.GetOpen():
			s.Answer.Reason = string(lease.WrongEpoch)
		case len(r.GetScopes()[i].GetResolutions()) == 0:
			s.Open = false
			s.Answer.Reason = string(lease.Unresolved)
		default:
			s.Answer.Code = string(lease.Done)
		}
	}
	return out, err
}

func TestReopen_SendsOnlyEffectWithListedEpoch(t *testing.T) {
	t.Parallel()
	config := serveService(t, unknownEffects{})
	for _, outcome := range []string{"succeeded", "failed", "unknown"} {
		code, rows, said := reopen(t, config, "acme/custom:one", "--outcome", outcome, "--seen", "fine")
		require.Zero(t, code, said)
		require.Equal(t, "one open 8 fine E1 "+outcome+" fine", rows)
		require.Contains(t, said, "recorded the outcome "+outcome+" for POST /rollouts at plans (effect E1)")
	}
}

func TestReopen_RecordsNoOutcomeWithoutSingleEffect(t *testing.T) {
	t.Parallel()
	config := serveService(t, unknownEffects{})
	const (
		one = "  forgeyard reopen acme/custom:one --epoch 8 --effect E1 --outcome OUTCOME --seen fine\n"
		two = "  forgeyard reopen acme/custom:two --epoch 8 --effect E1 --outcome OUTCOME --effect E2 --outcome OUTCOME --seen fine\n"
	)
	for _, c := range []struct {
		args, rows string
		says       []string
	}{
		{"acme/custom:none --outcome failed", "", []string{"has no reported effect", "  forgeyard reopen acme/custom:none --epoch 8 --seen fine\n"}},
		{"acme/custom:two --outcome failed", "", []string{"has 2 effects", "POST /rollouts  plans     202", two}},
		{"acme/custom:two --outcome failed --outcome failed", "", []string{"has 2 effects", two}},
		{"acme/custom:one --outcome failed --outcome unknown", "", []string{"--outcome is given 2 times", one}},
		{"acme/custom:one acme/custom:two --outcome failed", "", []string{"belongs to one scope", one, two}},
		{"acme/custom:o* --outcome failed", "", []string{"belongs to one scope", one}},
		{"acme/custom:one --outcome may", "", []string{`--outcome "may": must be`}},
		{"acme/custom:one --outcome failed --epoch 7", "one refused 7 fine E1 failed fine", nil},
		// The scope is not listed, so the outcome goes to the effect that was resolved last, for a comparison.
		{"acme/custom:other --outcome failed", "other refused 0 fine 01JF8Z6M00000000000000EFF2 failed fine", nil},
		{"acme/custom:one", "one refused 8 fine", []string{one}},
	} {
		code, rows, said := reopen(t, config, append(strings.Fields(c.args), "--seen", "fine")...)
		require.NotZero(t, code, c.args)
		require.Equal(t, c.rows, rows, c.args)
		require.NotContains(t, said, "recorded the outcome", c.args)
		require.NotContains(t, said, "\x1b", c.args)
		for _, text := range c.says {
			require.Contains(t, said, text, c.args)
		}
	}
}

func TestReopen_QuotesAdvisedCommand(t *testing.T) {
	t.Parallel()
	config := serveService(t, unknownEffects{})
	code, _, said := reopen(t, config, "acme/custom:none", "--outcome", "failed", "--without", "pool-*", "--seen", "it's $OLD")
	require.Equal(t, cli.ExitBlocked, code)
	require.Contains(t, said, `--without 'pool-*' --seen 'it'\''s $OLD'`)
}

// changedClosure is unknownEffects with a change to what has blocked the scope.
type changedClosure struct {
	unknownEffects
	change func(*pb.Closure)
}

func (c changedClosure) ListBlocked(ctx context.Context, r *pb.ListBlockedRequest) (*pb.ListBlockedResponse, error) {
	list, err := c.unknownEffects.ListBlocked(ctx, r)
	c.change(list.GetScopes()[0].GetClosure())
	return list, err
}

func TestReopen_NeedsEffectIDIfALaterReportCanReplaceTheEffect(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]func(*pb.Closure){
		"expired":       func(c *pb.Closure) { c.Last.EndReason = string(lease.Expired) },
		"another lease": func(c *pb.Closure) { c.Last.Id = "L2" },
		"shared scope":  func(c *pb.Closure) { c.Last.Exclusive = false },
		"unreported":    func(c *pb.Closure) { c.UnreportedNodes = []string{"n1"} },
	} {
		config := serveService(t, changedClosure{change: change})
		code, rows, said := reopen(t, config, "acme/custom:one", "--epoch", "8", "--outcome", "failed", "--seen", "fine")
		require.Equal(t, cli.ExitBlocked, code, name)
		require.Empty(t, rows, name)
		require.Equal(t, name == "shared scope", strings.Contains(said, "another holder"), said)
		require.Contains(t, said, "forgeyard reopen acme/custom:one --epoch 8 --effect E1 --outcome OUTCOME --seen fine", name)

		code, _, said = reopen(t, config, "acme/custom:one", "--effect", "E1", "--outcome", "failed", "--seen", "fine")
		require.Zero(t, code, said)
	}
}
