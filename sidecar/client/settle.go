package client

import (
	"context"
	"fmt"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
)

// Settle stops new effects under the hold, and blocks until the current ones have an
// outcome. Use it when an operation is cancelled. The scope stays owned and the context
// continues, so that you can write your last record before you call Release. Settle returns
// the number of effects with an unknown outcome. With such effects, the policy of the scope
// may block it until an operator resolves them. Errors: *RefusedError when the scope is no
// longer owned, ErrUnreachable, ctx's.
func (h *Hold) Settle(ctx context.Context) (unknown int, err error) {
	var m *pb.HoldEvent
	err = h.retryInGrace(ctx, func() (err error) {
		m, err = h.c.api.Settle(ctx, &pb.LocalSettleRequest{HoldKey: h.Key()})
		return err
	})
	if err != nil {
		if ctx.Err() != nil {
			return 0, fmt.Errorf("settle %s: %w", h.scope, ctx.Err())
		}
		return 0, fmt.Errorf("settle %s: %w", h.scope, toCallError(ctx, err))
	}
	return int(m.GetUnknownEffects()), nil
}
