package client

import (
	"context"
	"fmt"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/shared/transport/wire"
)

// Evidence lists the leases and effects that the former holders of a scope left behind.
type Evidence struct {
	Record    lease.Record
	Unsettled []lease.Lease    // leases that ended uncleanly
	Effects   []lease.Evidence // open and unknown ones first
	Complete  bool             // if false, there may be effects that no node has reported

	// These fields are set only for a closed scope.
	Finished  []lease.Evidence // effects that have succeeded or failed, which cannot be resolved
	Checklist *lease.Checklist // which effects Reopen needs an outcome for

	// IsFree is true if the scope is open and has no holder. Only then is Record.Epoch safe for [IfUnchanged].
	IsFree bool
}

// Evidence returns the evidence about a scope from the authority. Errors: ErrUnreachable,
// *RefusedError, ctx's.
func (c *Client) Evidence(ctx context.Context, s scope.Scope) (Evidence, error) {
	m, err := c.api.Evidence(ctx, &pb.EvidenceRequest{Scope: s.String()})
	if err != nil {
		return Evidence{}, fmt.Errorf("evidence of %s: %w", s, toCallError(ctx, err))
	}
	e, err := fromEvidence(m.GetEvidence())
	if err != nil {
		return Evidence{}, fmt.Errorf("evidence of %s: %w", s, err)
	}
	return e, nil
}

func fromEvidence(m *pb.Evidence) (Evidence, error) {
	out := Evidence{Complete: m.GetComplete(), Checklist: wire.FromChecklist(m.GetScope().GetChecklist())}
	var err error
	if out.Record, err = wire.FromClosed(m.GetScope()); err != nil {
		return out, err
	}
	out.IsFree = out.Record.State == lease.Open && m.GetHolder() == nil
	for _, u := range m.GetUnsettled() {
		l, err := wire.FromLease(u)
		if err != nil {
			return out, err
		}
		out.Unsettled = append(out.Unsettled, l)
	}
	out.Effects, err = wire.FromReportedEffects(m.GetEffects())
	if err != nil {
		return out, err
	}
	out.Finished, err = wire.FromReportedEffects(m.GetFinished())
	return out, err
}

// WatchBlocked calls f with all blocked scopes of these kinds, at once and after every
// change. It blocks until ctx ends, f fails, or the connection to the sidecar ends. Errors:
// f's, ErrUnreachable, *RefusedError, ctx's.
func (c *Client) WatchBlocked(ctx context.Context, kinds []scope.Kind, f func([]lease.Record) error) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	req := &pb.WatchBlockedRequest{}
	for _, k := range kinds {
		req.Kinds = append(req.Kinds, string(k))
	}
	stream, err := c.api.WatchBlocked(ctx, req)
	if err != nil {
		return fmt.Errorf("watch blocked scopes: %w", toCallError(ctx, err))
	}
	for {
		m, err := stream.Recv()
		if err != nil {
			if ctx.Err() != nil {
				return ctx.Err()
			}
			return fmt.Errorf("watch blocked scopes: %w", toCallError(ctx, err))
		}
		var blocked []lease.Record
		for _, one := range m.GetScopes() {
			r, err := wire.FromClosed(one)
			if err != nil {
				return fmt.Errorf("watch blocked scopes: %w", err)
			}
			blocked = append(blocked, r)
		}
		if err := f(blocked); err != nil {
			return err
		}
	}
}

// Resolve records the outcomes of effects of the scope. The hold must have been acquired
// with ToReconcile. Either all outcomes are recorded or none. Errors: *RefusedError,
// ErrUnreachable, ctx's.
func (h *Hold) Resolve(ctx context.Context, seen ...lease.Resolution) error {
	_, err := h.c.api.Resolve(ctx, &pb.LocalResolveRequest{HoldKey: h.Key(), Resolutions: wire.ToResolutions(seen)})
	if err != nil {
		return fmt.Errorf("resolve %s: %w", h.scope, toCallError(ctx, err))
	}
	return nil
}

// Reopen opens the scope. seen describes the state that was found, because the evidence may
// be incomplete. Reopen is refused while an effect that Evidence.Checklist requires is not resolved,
// or one that was reported after the hold was granted. The others get the outcome unknown, so call
// it only if the work of every effect has ended. Call Release afterwards.
// Errors: *RefusedError, ErrUnreachable, ctx's.
func (h *Hold) Reopen(ctx context.Context, seen string) error {
	_, err := h.c.api.Resolve(ctx, &pb.LocalResolveRequest{HoldKey: h.Key(), Reopen: true, Seen: seen})
	if err != nil {
		return fmt.Errorf("reopen %s: %w", h.scope, toCallError(ctx, err))
	}
	return nil
}
