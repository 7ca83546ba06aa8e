package operator

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/shared/transport/wire"
	"github.com/forgeyard/concurrency/sidecar/internal/cli"
	"github.com/forgeyard/concurrency/sidecar/internal/cli/show"
)

// sidecarTimeout is above the time that a sidecar gives its authority.
const sidecarTimeout = 20 * time.Second

// sidecarHelp ends the help of each command that calls askAuthorityOrSidecar.
const sidecarHelp = "Without an operator's file, the command asks this machine's sidecar, with the rights of a job."

// askAuthorityOrSidecar calls atAuthority, or atSidecar if the user has no operator's credentials.
func askAuthorityOrSidecar(a *cli.App, atAuthority, atSidecar func(grpc.ClientConnInterface) error) error {
	denied := a.AuthorityConn(atAuthority)
	if !cli.LacksCredentials(denied) {
		return denied
	}
	if why := cli.NoSidecar(a.Socket); why != "" {
		return fmt.Errorf("%w. A job can ask its sidecar instead, but %s", denied, why)
	}
	return a.LocalConn(atSidecar)
}

// withBlockedScopes calls f with a client of which ListBlocked and GetEvidence work for any user.
func withBlockedScopes(a *cli.App, f func(pb.ConcurrencyServiceClient) error) error {
	return askAuthorityOrSidecar(a,
		func(conn grpc.ClientConnInterface) error { return f(pb.NewConcurrencyServiceClient(conn)) },
		func(conn grpc.ClientConnInterface) error { return f(newSidecarClient(conn)) })
}

// sidecarClient serves the operator's calls about blocked scopes from the local API, so it has the rights of
// that API and no others. The sidecar rejects all other calls as unimplemented.
type sidecarClient struct {
	pb.ConcurrencyServiceClient
	local pb.LocalServiceClient
}

func newSidecarClient(conn grpc.ClientConnInterface) sidecarClient {
	return sidecarClient{pb.NewConcurrencyServiceClient(conn), pb.NewLocalServiceClient(conn)}
}

func (c sidecarClient) readEvidence(ctx context.Context, name string) (*pb.Evidence, error) {
	ctx, cancel := context.WithTimeout(ctx, sidecarTimeout)
	defer cancel()
	r, err := c.local.Evidence(ctx, &pb.EvidenceRequest{Scope: name})
	return r.GetEvidence(), err
}

// GetEvidence implements pb.ConcurrencyServiceClient.
func (c sidecarClient) GetEvidence(ctx context.Context, r *pb.GetEvidenceRequest, _ ...grpc.CallOption) (*pb.GetEvidenceResponse, error) {
	e, err := c.readEvidence(ctx, r.GetScope())
	return &pb.GetEvidenceResponse{Evidence: e}, err
}

// ListBlocked implements pb.ConcurrencyServiceClient. It has no pages, and finds a quarantined scope only by
// its name.
func (c sidecarClient) ListBlocked(ctx context.Context, r *pb.ListBlockedRequest, _ ...grpc.CallOption) (*pb.ListBlockedResponse, error) {
	if r.GetPageToken() != "" {
		return nil, status.Error(codes.InvalidArgument, "--page-token: needs an operator's file, because the list of a sidecar has no pages")
	}
	closed, err := c.listClosedScopes(ctx, r.GetScope())
	list := &pb.ListBlockedResponse{Total: int32(len(closed))}
	if r.GetLimit() > 0 {
		closed = closed[:min(len(closed), int(r.GetLimit()))]
	}
	for _, e := range closed {
		list.Scopes = append(list.Scopes, e.GetScope())
	}
	return list, err
}

// listClosedScopes returns the evidence of each closed scope that filter matches. An empty one matches all.
func (c sidecarClient) listClosedScopes(ctx context.Context, filter string) ([]*pb.Evidence, error) {
	names, err := c.expandFilter(ctx, filter)
	if err != nil {
		return nil, err
	}
	var closed []*pb.Evidence
	for _, name := range names {
		e, err := c.readEvidence(ctx, name)
		if err != nil {
			return nil, err
		}
		if isClosed(e) {
			closed = append(closed, e)
		}
	}
	return closed, nil
}

func isClosed(e *pb.Evidence) bool {
	state := lease.ScopeState(e.GetScope().GetState())
	return state == lease.Blocked || state == lease.Quarantined
}

// expandFilter returns the scope that filter names, or the blocked ones that it matches.
func (c sidecarClient) expandFilter(ctx context.Context, filter string) ([]string, error) {
	if filter != "" && !strings.Contains(filter, "*") {
		return []string{filter}, nil
	}
	ctx, cancel := context.WithTimeout(ctx, sidecarTimeout)
	defer cancel()
	request := &pb.WatchBlockedRequest{}
	for _, kind := range scope.Kinds() {
		request.Kinds = append(request.Kinds, string(kind))
	}
	stream, err := c.local.WatchBlocked(ctx, request)
	if err != nil {
		return nil, err
	}
	first, err := stream.Recv()
	if status.Code(err) == codes.DeadlineExceeded { // the stream is silent while the authority is unreachable
		return nil, status.Errorf(codes.Unavailable, "no list of blocked scopes within %s", sidecarTimeout)
	}
	var names []string
	for _, s := range first.GetScopes() {
		if filter == "" || scope.Match(filter, s.GetScope()) {
			names = append(names, s.GetScope())
		}
	}
	slices.Sort(names)
	return names, err
}

// explainScopeAtSidecar prints what the evidence tells of a scope, in the form of an operator's explanation.
func explainScopeAtSidecar(ctx context.Context, a *cli.App, c sidecarClient, name string) error {
	e, err := c.readEvidence(ctx, name)
	if err != nil {
		return err
	}
	return printEvidenceAsExplanation(a, e)
}

func printEvidenceAsExplanation(a *cli.App, e *pb.Evidence) error {
	s := e.GetScope()
	x := &pb.ExplainScopeResponse{Scope: s.GetScope(), State: s.GetState(), Epoch: s.GetEpoch(), Reason: s.GetReason()}
	for _, l := range e.GetHolders() {
		x.Advice = append(x.Advice, "It is held by "+describeLeaseHolder(l))
		x.Shared = x.GetShared() || l.GetShared()
	}
	x.HolderCount = e.GetHolderCount()
	if more := int(e.GetHolderCount()) - len(e.GetHolders()); more > 0 {
		x.Advice = append(x.Advice, fmt.Sprintf("Further holders: %d.", more))
	}
	if !isClosed(e) {
		x.State = formatOpenState(e.GetHolder())
		x.Advice = append(x.Advice, "Only an operator sees its queue, its reservations and its history.")
	}
	for _, l := range e.GetUnsettled() {
		x.Advice = append(x.Advice, "It was left by "+describeLeaseHolder(l))
	}
	x.Status = e.GetStatus()
	x.LastSuccess = e.GetLastSuccess()
	x.RanSince = e.GetRanSince()
	x.Advice = append(x.Advice, lease.DescribeLastWork(fromOptionalLease(x.GetLastSuccess()), fromOptionalLease(x.GetRanSince()))...)
	unknown := listUnknownEffects(e)
	verdict := s.GetClosure().GetVerdict()
	x.Brief = buildBrief(verdict, slices.Concat(x.GetAdvice(), describeSeveralEffects(unknown))...)
	for _, call := range unknown {
		x.Advice = append(x.Advice, describeUnknownEffect(call))
	}
	x.Advice = append(x.Advice, listVerdictLines(verdict)...)
	x.Finished, _ = splitFinishedSteps(e)
	x.Resetting = s.GetClosure().GetResetting()
	x.ReopensIn = s.GetReopensIn()
	x.PolicyValues = e.GetPolicyValues()
	return printExplanation(a, x)
}

func formatOpenState(holder *pb.Lease) string {
	switch {
	case holder == nil:
		return "free"
	case holder.GetState() == string(lease.Draining):
		return "draining"
	}
	return "owned"
}

func describeLeaseHolder(l *pb.Lease) string {
	text := lease.MarkShared(show.Holder(l.GetHolder()), l.GetShared()) + show.Yes(l.GetNode() != "", " on "+l.GetNode(), "") + " with lease " + l.GetId()
	if isPipelineHolder(l.GetHolder()) {
		text += ", " + formatKeep(l)
	}
	if origin := wire.FromOrigin(l.GetOrigin()).String(); origin != "" {
		text += ", " + origin
	}
	return text
}

// findBlockOfLease returns the evidence of the scope that a lease keeps blocked, or nil.
func (c sidecarClient) findBlockOfLease(ctx context.Context, id string) (*pb.Evidence, error) {
	closed, err := c.listClosedScopes(ctx, "")
	for _, e := range closed {
		if slices.ContainsFunc(e.GetUnsettled(), func(l *pb.Lease) bool { return strings.EqualFold(l.GetId(), id) }) {
			return e, nil
		}
	}
	return nil, err
}
