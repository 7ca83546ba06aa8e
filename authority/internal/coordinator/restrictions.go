package coordinator

import (
	"context"
	"errors"

	"github.com/forgeyard/concurrency/authority/internal/engine"
	"github.com/forgeyard/concurrency/authority/internal/engine/decide"
	"github.com/forgeyard/concurrency/authority/internal/engine/restriction"
	"github.com/forgeyard/concurrency/authority/store"
)

// RestrictionKeeper is the part of an Engine that keeps what forbids through a data loss.
type RestrictionKeeper interface {
	MaintainRestrictions(ctx context.Context) (hasMerged bool, _ error)
	Restrictions() engine.RestrictionStatus
	PlanImport(ctx context.Context, f restriction.Fact) (decide.Command, error)
	SpendJoinToken(ctx context.Context, hash [32]byte) (store.JoinToken, error)
	RevokeJoinToken(ctx context.Context, t store.JoinToken) error
}

// MaintainRestrictions lets the engine merge after a data loss. A replica that is late can bring a freeze or an
// ordinal for a scope that is delegated again, or lift what a queue waits for.
func (c *Core) MaintainRestrictions(ctx context.Context) error {
	hasMerged, err := c.cfg.Engine.MaintainRestrictions(ctx)
	if !hasMerged {
		return err
	}
	_, unrecalled := c.recallDelegations(ctx, "*", "restrictions were restored after a data loss")
	return errors.Join(err, unrecalled, c.cfg.Store.Rouse(ctx))
}
