package keeper

import (
	"cmp"
	"context"
	"fmt"

	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/sidecar/node"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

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
		return a, &node.MalformedError{Reason: ownership.Refused, Detail: string(a.Reason) + ": " + a.Detail}
	case a.Code == lease.Rejected && a.Reason != lease.OtherSite: // for its session, which the sidecar renews or replaces by itself
		return a, fmt.Errorf("give %s back: %w: %s", c.Scope, ErrUnreachable, a.Detail)
	}
	return a, nil
}
