package authority

import (
	"context"
	"errors"

	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/authority/store"
)

// startEngine registers the replica, and retries while somebody holds a lock that it needs: a
// manual VACUUM, or one against wraparound, yields to nobody. The store waits in each attempt.
func startEngine(ctx context.Context, start func(context.Context) error, log *zap.Logger) error {
	for {
		err := start(ctx)
		if !errors.Is(err, store.ErrConflict) || ctx.Err() != nil {
			return err
		}
		log.Warn("the start waits for a lock in the database", zap.Error(err))
	}
}
