package operator

import (
	"context"
	"fmt"
	"slices"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/transport/wire"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// sidecarReopenTimeout bounds the calls that reopen one scope.
const sidecarReopenTimeout = time.Minute

// ReopenScopes does for each scope what a controller does: it acquires the scope to reconcile it, resolves its
// effects, and releases it. After an error it returns the results so far.
func (c sidecarClient) ReopenScopes(ctx context.Context, r *pb.ReopenScopesRequest, _ ...grpc.CallOption) (*pb.ReopenScopesResponse, error) {
	results := &pb.ReopenScopesResponse{}
	for _, checked := range r.GetScopes() {
		answer, err := c.reopenScope(ctx, checked, r.GetSeen())
		if err != nil {
			return results, err
		}
		isOpen := answer.GetCode() != string(lease.Rejected)
		results.Scopes = append(results.Scopes, &pb.ReopenedScope{Scope: checked.GetScope(), Open: isOpen, Answer: answer})
	}
	return results, nil
}

func (c sidecarClient) reopenScope(ctx context.Context, checked *pb.CheckedScope, seen string) (*pb.Answer, error) {
	if len(seen) > lease.MaxReason {
		return nil, status.Errorf(codes.InvalidArgument, "--seen: has %d bytes, and must have at most %d", len(seen), lease.MaxReason)
	}
	ctx, cancel := context.WithTimeout(ctx, sidecarReopenTimeout)
	defer cancel() // this also ends a hold that was not released
	e, err := c.readEvidence(ctx, checked.GetScope())
	if err != nil {
		return nil, err
	}
	if unaudited := describeContradiction(e, checked); unaudited != "" {
		refused, err := c.local.Resolve(ctx, &pb.LocalResolveRequest{Scope: checked.GetScope(), Resolutions: checked.GetResolutions()})
		if err != nil { // as with a sidecar or an authority of 0.9. The outcome is refused all the same
			return newRejection(lease.OutcomeConflict, unaudited), nil
		}
		return newRejection(lease.OutcomeConflict, refused.GetDetail()), nil
	}
	if answer := checkReopening(e, checked); answer != nil {
		return answer, nil
	}
	hold, err := c.acquireToReconcile(ctx, checked)
	if err != nil {
		return nil, err
	}
	if hold.GetState() != string(ownership.Owned) {
		return newRejection(lease.Reason(hold.GetCause()), hold.GetDetail()), nil
	}
	answer, err := c.reopenUnderHold(ctx, hold.GetHoldKey(), checked, seen)
	_, _ = c.local.Release(ctx, &pb.LocalReleaseRequest{HoldKey: hold.GetHoldKey()})
	return answer, err
}

// reopenUnderHold reads the evidence again, because a node may have reported just before the grant. The
// authority refuses to leave out an effect that is reported after the grant.
func (c sidecarClient) reopenUnderHold(ctx context.Context, key string, checked *pb.CheckedScope, seen string) (*pb.Answer, error) {
	e, err := c.readEvidence(ctx, checked.GetScope())
	if err != nil {
		return nil, err
	}
	if refused := checkNamedEffects(e, checked); refused != nil && isClosed(e) {
		return refused, nil
	}
	resolved, err := c.local.Resolve(ctx, &pb.LocalResolveRequest{HoldKey: key, Resolutions: checked.GetResolutions(), Reopen: true, Seen: seen})
	if status.Code(err) == codes.FailedPrecondition {
		return newRejection(lease.NoReason, status.Convert(err).Message()), nil
	}
	return &pb.Answer{Code: resolved.GetCode(), Detail: resolved.GetDetail()}, err
}

// checkReopening returns the result of a reopening that needs no lease, or nil. A lease raises the epoch, so a
// mistake would otherwise outdate the command that the user was advised to run. The authority checks all of it again.
func checkReopening(e *pb.Evidence, checked *pb.CheckedScope) *pb.Answer {
	s := e.GetScope()
	switch {
	case !isClosed(e) && s.GetEpoch() == 0:
		return newRejection(lease.NotBlocked, "no job has used this scope; check its name")
	case !isClosed(e):
		return &pb.Answer{Code: string(lease.AlreadyEnded), Detail: describeLateReopening(e, checked)}
	case s.GetReopenDenied():
		return newRejection(lease.NotAllowed, "only an operator may reopen it from here, as in a quarantine, after a data loss, or under the policy `reopen: operators`. Name an operator's file with --config")
	case s.GetEpoch() != checked.GetEpoch():
		return newRejection(lease.WrongEpoch, fmt.Sprintf("the scope has epoch %d now, not epoch %d, so check it again", s.GetEpoch(), checked.GetEpoch()))
	case e.GetHolder().GetExclusive():
		return newRejection(lease.NoReason, describeLeaseHolder(e.GetHolder())+" holds it")
	}
	return checkNamedEffects(e, checked)
}

// checkNamedEffects refuses a reopening that does not name exactly the effects that the checklist requires.
func checkNamedEffects(e *pb.Evidence, checked *pb.CheckedScope) *pb.Answer {
	list := readChecklist(e.GetScope())
	if checked.GetNamesAllEffects() {
		list.IsFinal = false
	}
	required := list.ListRequired(wire.FromResolutions(checked.GetResolutions()))
	var named []string
	for _, said := range checked.GetResolutions() {
		named = append(named, said.GetEffect())
	}
	slices.Sort(named)
	if slices.Equal(required, named) {
		return nil
	}
	return newRejection(lease.Unresolved, fmt.Sprintf("give an outcome for exactly these effects: %v", required))
}

// acquireToReconcile returns the event that grants or refuses the scope. The hold ends with ctx.
func (c sidecarClient) acquireToReconcile(ctx context.Context, checked *pb.CheckedScope) (*pb.HoldEvent, error) {
	stream, err := c.local.Hold(ctx, &pb.HoldRequest{
		Scope:           checked.GetScope(),
		Purpose:         string(lease.Reconcile),
		Mode:            string(lease.ModeQueue),
		Holder:          &pb.Holder{Kind: string(lease.HolderRun), Id: "reopen"},
		ExpectedVersion: new(checked.GetEpoch()),
	})
	if err != nil {
		return nil, err
	}
	for {
		event, err := stream.Recv()
		if err != nil {
			return nil, err
		}
		if event.GetReason() == string(ownership.AuthorityUnreachable) && event.GetFinal() {
			return nil, status.Error(codes.Unavailable, event.GetDetail())
		}
		if event.GetFinal() || event.GetState() == string(ownership.Owned) {
			return event, nil
		}
	}
}

func newRejection(why lease.Reason, detail string) *pb.Answer {
	return &pb.Answer{Code: string(lease.Rejected), Reason: string(why), Detail: detail}
}
