package keeper

import (
	"context"
	"fmt"

	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/sidecar/node"
)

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
		return &node.MalformedError{Detail: string(a.Reason) + ": " + a.Detail}
	}
	return nil
}
