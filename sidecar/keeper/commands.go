package keeper

import (
	"cmp"
	"context"
	"fmt"

	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/sidecar/node"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// Confirm asks the authority, once and within ctx, whether an effect may be sent under a hold. That
// makes it evidence for the next holder. Without nil nothing may be sent. Errors: ErrNotConfirmed,
// ErrUnreachable, ctx's.
func (k *Keeper) Confirm(ctx context.Context, t ownership.Term, e effect.Effect) error {
	k.cfg.Effects.Told(e.ID) // also when the response is lost
	s := k.status.Load()
	a, err := k.link.Confirm(ctx, node.Confirmation{Session: s.Session, Nonce: s.Nonce, Effect: e, Lease: node.RefOf(t)})
	if err != nil {
		return fmt.Errorf("confirm effect: %w", err)
	}
	if a.Code != lease.Claimed {
		k.postEvent(node.Denied{})
		return fmt.Errorf("%w: %s", ErrNotConfirmed, a.Detail)
	}
	return nil
}

// Resolve records what a controller found, under its hold with purpose
// reconcile. Errors: node.ErrNoHold, ErrUnreachable, *node.MalformedError, ctx's.
func (k *Keeper) Resolve(ctx context.Context, key ownership.Key, f node.Finding) (lease.Answer, error) {
	return k.ResolveOnce(ctx, "", key, f)
}

// ResolveOnce is Resolve with a command id, unless that is empty. A retry under the same hold gets
// the first result.
func (k *Keeper) ResolveOnce(ctx context.Context, commandID string, key ownership.Key, f node.Finding) (lease.Answer, error) {
	h, err := k.Held(ctx, key)
	if err != nil || h.Term.State != ownership.Owned || k.status.Load().Session == "" {
		return lease.Answer{}, cmp.Or(err, node.ErrNoHold)
	}
	return k.SendFinding(ctx, commandID, node.RefOf(h.Term), f)
}

// SendFinding is ResolveOnce for a lease. If ref names only a scope, the authority stores no outcome, but writes a
// contradicting one to the audit log.
func (k *Keeper) SendFinding(ctx context.Context, commandID string, ref node.LeaseRef, f node.Finding) (lease.Answer, error) {
	s := k.status.Load()
	a, err := k.link.Do(ctx, node.Command{
		ID:      cmp.Or(commandID, clock.ULID(k.cfg.Clock)),
		Session: s.Session,
		Nonce:   s.Nonce,
		Resolve: &node.ResolveCommand{LeaseRef: ref, Finding: f},
	})
	if err != nil {
		return lease.Answer{}, fmt.Errorf("resolve %s: %w", ref.Scope, err)
	}
	return a, nil
}

// GiveBack asks the authority once to end the keep of a pipeline. A retry does no harm.
// For a scope of another site, the response has the reason lease.OtherSite.
// Errors: ErrUnreachable, *node.MalformedError, ctx's.
func (k *Keeper) GiveBack(ctx context.Context, c node.GiveBackCommand) (lease.Answer, error) {
	return k.GiveBackOnce(ctx, "", c)
}

// GiveBackOnce is GiveBack with a command id, unless that is empty. A retry in the same session gets
// the first result, and ends no later keep.
func (k *Keeper) GiveBackOnce(ctx context.Context, commandID string, c node.GiveBackCommand) (lease.Answer, error) {
	s := k.status.Load()
	if s.Session == "" {
		return lease.Answer{}, fmt.Errorf("give %s back: %w: the sidecar has no session yet", c.Scope, ErrUnreachable)
	}
	a, err := k.link.Do(ctx, node.Command{ID: cmp.Or(commandID, clock.ULID(k.cfg.Clock)), Session: s.Session, Nonce: s.Nonce, GiveBack: &c})
	switch {
	case err != nil:
		return a, fmt.Errorf("give %s back: %w", c.Scope, err)
	case a.Code == lease.Rejected && a.Reason == lease.ForeignTenant, a.Reason == lease.KeyConflict, a.Reason == lease.CommandTooOld:
		return a, &node.MalformedError{Detail: a.Detail}
	case a.Code == lease.Rejected && a.Reason == lease.NotAllowed:
		return a, &node.MalformedError{Reason: ownership.Refused, Detail: a.ReasonAndDetail()}
	case a.Code == lease.Rejected && a.Reason != lease.OtherSite: // for its session, which the sidecar renews or replaces by itself
		return a, fmt.Errorf("give %s back: %w: %s", c.Scope, ErrUnreachable, a.Detail)
	}
	return a, nil
}

// DrainDevice asks the authority once to take the device of a live lease out of service. A retry does no
// harm. Errors: node.ErrNoHold, ErrUnreachable, *node.MalformedError, ctx's.
func (k *Keeper) DrainDevice(ctx context.Context, c node.DrainCommand) error {
	s := k.status.Load()
	if s.Session == "" {
		return fmt.Errorf("take %s offline: %w: the sidecar has no session", c.Scope, ErrUnreachable)
	}
	a, err := k.link.Do(ctx, node.Command{ID: clock.ULID(k.cfg.Clock), Session: s.Session, Nonce: s.Nonce, Drain: &c})
	switch {
	case err != nil:
		return fmt.Errorf("take %s offline: %w", c.Scope, err)
	case a.Code == lease.Lost:
		return node.ErrNoHold
	case a.Reason == lease.SessionExpired || a.Reason == lease.Handover:
		return fmt.Errorf("take %s offline: %w: %s", c.Scope, ErrUnreachable, a.Detail)
	case a.Code == lease.Rejected:
		return &node.MalformedError{Detail: a.ReasonAndDetail()}
	}
	return nil
}
