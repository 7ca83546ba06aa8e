package localapi

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/shared/transport/wire"
	"github.com/forgeyard/concurrency/sidecar/keeper"
	"github.com/forgeyard/concurrency/sidecar/node"
)

// Timing of queries to the authority. Its hint only shortens the wait for the next poll of blocked
// scopes.
const (
	blockedPollInterval = 5 * time.Second
	authorityTimeout    = 5 * time.Second // for any response of the authority
)

func (v *service) Evidence(ctx context.Context, r *pb.EvidenceRequest) (*pb.EvidenceResponse, error) {
	if _, err := peerFromContext(ctx); err != nil {
		return nil, toStatus(err)
	}
	if _, err := scope.Parse(r.GetScope()); err != nil {
		return nil, toStatus(err)
	}
	ctx, cancel := context.WithTimeout(ctx, authorityTimeout)
	defer cancel()
	e, err := v.s.cfg.Authority.EvidenceMessage(ctx, r.GetScope())
	if err != nil {
		return nil, toStatus(err)
	}
	return &pb.EvidenceResponse{Evidence: e}, nil
}

// Resolve implements pb.LocalServiceServer. What was resolved is settled in
// this node's journal too, where it has the effect: its idempotency key is
// answered from there.
func (v *service) Resolve(ctx context.Context, r *pb.LocalResolveRequest) (*pb.LocalResolveResponse, error) {
	if r.GetHoldKey() == "" && r.GetScope() != "" {
		refusal, err := v.reportContradiction(ctx, r)
		return refusal, toStatus(err)
	}
	key, held, err := v.findCallerHold(ctx, r.GetHoldKey())
	if err != nil {
		return nil, toStatus(err)
	}
	if err := cmp.Or(checkFinding(r), checkCommandID(r.GetCommandId())); err != nil {
		return nil, toStatus(err)
	}
	peer, _ := peerFromContext(ctx) // findCallerHold has found it
	found := node.Finding{Resolutions: wire.FromResolutions(r.GetResolutions()), Reopen: r.GetReopen(), Seen: r.GetSeen(), User: peer.formatUser()}
	a, err := v.s.cfg.Keeper.ResolveOnce(ctx, r.GetCommandId(), key, found)
	if err != nil {
		return nil, toStatus(err)
	}
	if a.Code == lease.Rejected {
		return nil, toStatus(&unresolvedError{scope: held.Term.Scope, answer: a})
	}
	for _, said := range found.Resolutions {
		v.s.cfg.Effects.Reconcile(said)
	}
	v.s.cfg.Effects.AppendOutcomes()
	v.s.Wake() // what waits may have changed
	return &pb.LocalResolveResponse{Code: string(a.Code), Detail: a.Detail}, nil
}

// reportContradiction returns the authority's refusal. It needs no hold, because an open scope grants none to reconcile.
func (v *service) reportContradiction(ctx context.Context, r *pb.LocalResolveRequest) (*pb.LocalResolveResponse, error) {
	peer, errPeer := peerFromContext(ctx)
	s, errScope := scope.Parse(r.GetScope())
	if err := cmp.Or(errPeer, errScope, checkFinding(r), checkCommandID(r.GetCommandId())); err != nil {
		return nil, err
	}
	found := node.Finding{Resolutions: wire.FromResolutions(r.GetResolutions()), User: peer.formatUser()}
	a, err := v.s.cfg.Keeper.SendFinding(ctx, r.GetCommandId(), node.LeaseRef{Scope: s}, found)
	if err != nil {
		return nil, err
	}
	if a.Reason != lease.OutcomeConflict {
		return nil, &unresolvedError{scope: s, answer: a}
	}
	return &pb.LocalResolveResponse{Code: string(a.Code), Detail: a.Detail}, nil
}

// unresolvedError is the authority's refusal of what a reconciler found.
type unresolvedError struct {
	scope  scope.Scope
	answer lease.Answer
}

func (e *unresolvedError) Error() string {
	return fmt.Sprintf("%s was not resolved: %s: %s", e.scope, e.answer.Reason, e.answer.Detail)
}

func (v *service) WatchBlocked(r *pb.WatchBlockedRequest, stream grpc.ServerStreamingServer[pb.WatchBlockedResponse]) error {
	return toStatus(v.watchBlocked(stream.Context(), r.GetKinds(), stream.Send))
}

// watchBlocked polls on an interval, and at once after a hint. It sends nothing while the authority
// is unreachable.
func (v *service) watchBlocked(ctx context.Context, kinds []string, send func(*pb.WatchBlockedResponse) error) error {
	if _, err := peerFromContext(ctx); err != nil {
		return err
	}
	if err := checkKinds(kinds); err != nil {
		return err
	}
	timer := v.s.cfg.Clock.NewTimer(blockedPollInterval)
	defer timer.Stop()
	var last *pb.WatchBlockedResponse
	for {
		hinted := v.s.hint.wait()
		if now, err := v.fetchBlockedScopes(ctx, kinds); err == nil && (last == nil || !proto.Equal(now, last)) {
			if err := send(now); err != nil {
				return err
			}
			last = now
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-v.s.root.Done():
			return keeper.ErrStopped
		case <-hinted:
		case <-timer.C():
		}
		timer.Reset(blockedPollInterval)
	}
}

func (v *service) fetchBlockedScopes(ctx context.Context, kinds []string) (*pb.WatchBlockedResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, authorityTimeout)
	defer cancel()
	scopes, err := v.s.cfg.Authority.Blocked(ctx, kinds)
	if err != nil {
		return nil, err
	}
	out := &pb.WatchBlockedResponse{}
	for _, r := range scopes {
		out.Scopes = append(out.Scopes, wire.ToClosed(r))
	}
	return out, nil
}

func checkKinds(kinds []string) error {
	if len(kinds) == 0 {
		return &inputError{"kinds", "", fmt.Sprintf("must name at least one of %v", scope.Kinds())}
	}
	for _, k := range kinds {
		if !slices.Contains(scope.Kinds(), scope.Kind(k)) {
			return &inputError{"kinds", k, fmt.Sprintf("must be of %v", scope.Kinds())}
		}
	}
	return nil
}

// Wake makes every WatchBlocked poll now.
func (s *Server) Wake() { s.hint.wakeAll() }

// broadcast wakes all callers that wait for it. It carries no data.
type broadcast struct {
	mu      sync.Mutex
	waiting chan struct{}
}

// wait is closed by the next hint.
func (h *broadcast) wait() <-chan struct{} {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.waiting == nil {
		h.waiting = make(chan struct{})
	}
	return h.waiting
}

func (h *broadcast) wakeAll() {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.waiting != nil {
		close(h.waiting)
		h.waiting = nil
	}
}
