package main

import (
	"context"
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/sidecar/internal/cli"
)

// closing is an authority with three closed scopes of epoch 8. It says in each answer what it was
// sent, and refuses any other epoch.
type closing struct {
	crowded
	pb.UnimplementedBlockedServiceServer
}

func (closing) ListBlocked(_ context.Context, r *pb.ListBlockedRequest) (*pb.ListBlockedResponse, error) {
	list, since := &pb.ListBlockedResponse{}, time.Date(2026, 1, 2, 15, 0, 0, 0, time.UTC)
	for i, name := range []string{"acme/custom:early", "acme/custom:late", "acme/custom:unclean"} {
		if r.GetScope() != "" && !scope.Match(r.GetScope(), name) {
			continue
		}
		list.Total++
		if list.Total <= r.GetLimit() {
			closure := &pb.Closure{Clean: i < 2, Since: timestamppb.New(since.Add(time.Duration(i) * 100 * time.Millisecond))}
			closure.Verdict = &pb.Verdict{Task: "Check the provider, then:", Command: "forgeyard reopen " + name + " --epoch 8 --seen TEXT"}
			list.Scopes = append(list.Scopes, &pb.ClosedState{Scope: name, Epoch: 8, Closure: closure})
		}
	}
	return list, nil
}

func (closing) ReopenScopes(_ context.Context, r *pb.ReopenScopesRequest) (*pb.ReopenScopesResponse, error) {
	out := &pb.ReopenScopesResponse{}
	for _, s := range r.GetScopes() {
		sent := append([]string{fmt.Sprint(s.GetEpoch()), r.GetSeen()}, r.GetWithoutNodes()...)
		for _, found := range s.GetResolutions() {
			sent = append(sent, found.GetEffect(), found.GetOutcome(), found.GetSeen())
		}
		out.Scopes = append(out.Scopes, &pb.ReopenedScope{Scope: s.GetScope(), Open: s.GetEpoch() == 8, Answer: &pb.Answer{Detail: strings.Join(sent, " ")}})
	}
	return out, nil
}

// reopen returns the rows of the table as one line.
func reopen(t *testing.T, config string, args ...string) (code int, rows, said string) {
	code, out, said := forgeyard(t, append([]string{"concurrency", "--config", config, "reopen"}, args...)...)
	_, rows, _ = strings.Cut(out, "\n")
	return code, strings.ReplaceAll(strings.Join(strings.Fields(rows), " "), "acme/custom:", ""), said
}

func TestReopenSendsTheScopesThatItsArgumentsMean(t *testing.T) {
	t.Parallel()
	config := serveService(t, closing{})
	for _, c := range []struct {
		args, rows, says string
		code             int
	}{
		{"acme/*", "early open 8 fine late open 8 fine", "open: 2, refused: 0, left out: 1", 0},
		{"acme/* acme/custom:unclean acme/custom:l*", "early open 8 fine late open 8 fine unclean open 8 fine", "open: 3, refused: 0, left out: 0", 0},
		{"* --closed-before 2026-01-02T15:00:00.1Z --without a,b", "early open 8 fine a b", "left out: 2", 0},
		{"globex/*", "", "open: 0, refused: 0, left out: 0", 0},
		{"acme/custom:unclean --epoch 8 --effect E1 --outcome failed", "unclean open 8 fine E1 failed fine", "open: 1", 0},
		{"acme/custom:early --epoch 7", "early refused 7 fine", "refused: 1", cli.ExitBlocked},
		{"acme/custom:other", "other refused 0 fine", "refused: 1", cli.ExitBlocked},
	} {
		code, rows, said := reopen(t, config, append(strings.Fields(c.args), "--seen", "fine")...)
		require.Equal(t, c.code, code, "%s: %s", c.args, said)
		require.Equal(t, c.rows, rows, c.args)
		require.Contains(t, said, c.says, c.args)
	}
}

// quarantinedRack has a device whose reset has failed, one that the user may not reopen, and one with another cause.
type quarantinedRack struct{ closing }

func (quarantinedRack) ListBlocked(context.Context, *pb.ListBlockedRequest) (*pb.ListBlockedResponse, error) {
	return &pb.ListBlockedResponse{
		Total: 3,
		Scopes: []*pb.ClosedState{
			{Scope: "acme/device:failed", Epoch: 8, Closure: &pb.Closure{ResetFailed: true}},
			{Scope: "acme/device:denied", Epoch: 8, Closure: &pb.Closure{ResetFailed: true}, ReopenDenied: true},
			{Scope: "acme/device:other", Epoch: 8, Closure: &pb.Closure{}},
		},
	}, nil
}

func TestReopen_APatternTakesTheDevicesWhoseResetHasFailed(t *testing.T) {
	t.Parallel()
	code, rows, said := reopen(t, serveService(t, quarantinedRack{}), "acme/device:*", "--seen", "fine")
	require.Zero(t, code, said)
	require.Equal(t, "acme/device:failed open 8 fine", rows)
	require.Contains(t, said, "left out: 2")
}

func TestReopenSendsNothingAfterAMistake(t *testing.T) {
	t.Parallel()
	config := serveService(t, closing{})
	for args, says := range map[string]string{
		"|--seen|fine":                   `scope "": must be a scope or a pattern`, // a variable that is not set
		"acme/custom:early||--seen|fine": `scope ""`,
		"--seen|fine":                    "at least 1 arg",
		"acme/*":                         "seen",
		"globex/*|--seen| ":              `--seen " ": must say`,
		"acme/*|--seen|fine|--epoch|8":   "belong to one scope",
		"a|b|--seen|fine|--effect|E1|--outcome|failed":           "belong to one scope",
		"acme/custom:late|--seen|fine|--effect|E1":               "--outcome 0 times",
		"acme/custom:late|--seen|fine|--effect|E1|--outcome|may": `--outcome "may"`,
		"acme/custom:late|--seen|fine|--epoch|last":              `--epoch "last"`,
		"acme/*|--seen|fine|--closed-before|soon":                `--closed-before "soon": must be`,
	} {
		code, rows, said := reopen(t, config, strings.Split(args, "|")...)
		require.NotZero(t, code, args)
		require.Empty(t, rows, args)
		require.Contains(t, said, says, args)
	}
}

func TestBlockedAdvisesToReopenOnlyWhatItHasPrinted(t *testing.T) {
	t.Parallel()
	config := serveService(t, closing{})
	_, _, said := forgeyard(t, "concurrency", "blocked", "--limit", "1", "--config", config)
	require.NotContains(t, said, "reopen")

	_, _, said = forgeyard(t, "concurrency", "blocked", "--scope", "acme/custom:early", "--config", config)
	require.Contains(t, said, "forgeyard reopen acme/custom:early --epoch 8 --seen TEXT")

	_, _, said = forgeyard(t, "concurrency", "blocked", "--scope", "acme/custom:ear*", "--config", config)
	before := regexp.MustCompile(`--closed-before (\S+)`).FindStringSubmatch(said)
	require.NotNil(t, before, said)
	_, rows, _ := reopen(t, config, "*", "--closed-before", before[1], "--seen", "fine")
	require.Equal(t, "early open 8 fine", rows)
}

// awaitingReports is an authority after a data loss, with so much left of its pause.
type awaitingReports struct {
	closing
	left time.Duration
}

func (a awaitingReports) ListBlocked(ctx context.Context, r *pb.ListBlockedRequest) (*pb.ListBlockedResponse, error) {
	list, err := a.closing.ListBlocked(ctx, r)
	list.Scopes[0].Closure.SilentNodes = []string{"n1"}
	return list, err
}

func (a awaitingReports) GetStatus(context.Context, *pb.GetStatusRequest) (*pb.GetStatusResponse, error) {
	return &pb.GetStatusResponse{TimePause: a.left > 0, TimePauseRemaining: durationpb.New(a.left)}, nil
}

func TestBlockedAdvisesToPassOverANodeOnlyAfterItCouldReport(t *testing.T) {
	t.Parallel()
	_, _, said := forgeyard(t, "concurrency", "blocked", "--config", serveService(t, awaitingReports{left: 40 * time.Second}))
	require.Contains(t, said, "in 40s")
	require.NotContains(t, said, "--without")
	_, _, said = forgeyard(t, "concurrency", "blocked", "--config", serveService(t, awaitingReports{}))
	require.Contains(t, said, "--without n1")
}

// restored is an authority whose recovery waits for an operator.
type restored struct{ closing }

func (restored) GetStatus(context.Context, *pb.GetStatusRequest) (*pb.GetStatusResponse, error) {
	return &pb.GetStatusResponse{IdleScopesClosed: true, RecoveryNeedsOperator: true}, nil
}

func (restored) ReopenScopes(context.Context, *pb.ReopenScopesRequest) (*pb.ReopenScopesResponse, error) {
	return &pb.ReopenScopesResponse{RecoveryEnd: &pb.RecoveryEnd{
		WasNeeded:   true,
		Opening:     &pb.ScopeNames{Names: []string{"acme/custom:early"}, Total: 3},
		Staying:     &pb.ScopeNames{Names: []string{"acme/custom:unclean"}, Total: 1},
		SilentNodes: []string{"n1"},
	}}, nil
}

func TestBlocked_SaysThatItLeavesOutIdleScopes(t *testing.T) {
	t.Parallel()
	config := serveService(t, restored{})
	_, _, said := forgeyard(t, "concurrency", "blocked", "--config", config)
	require.Contains(t, said, "idle and new scopes are closed too")
	require.Contains(t, said, "--end-recovery")
	require.Contains(t, said, "also opens the idle scopes")

	_, _, said = forgeyard(t, "concurrency", "blocked", "--scope", "acme/*", "--config", config)
	require.NotContains(t, said, "idle")
}

func TestEndRecovery_SaysWhatItOpens(t *testing.T) {
	t.Parallel()
	code, out, said := forgeyard(t, "concurrency", "reopen", "--end-recovery", "--seen", "fine", "--config", serveService(t, restored{}))
	require.Zero(t, code, said)
	require.Equal(t, "the recovery has ended: every idle or new scope opens when the nodes of its tenant have reported\n"+
		"blocked scopes that open then too: acme/custom:early and 2 more\n"+
		"scopes that stay closed for now, see `forgeyard blocked`: acme/custom:unclean\n"+
		"nodes that have not reported yet: n1\n", out)
}
