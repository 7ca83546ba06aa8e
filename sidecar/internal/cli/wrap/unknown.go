package wrap

import (
	"context"
	"fmt"
	"slices"
	"time"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/shared/transport/wire"
)

// listEffectsTimeout bounds how long the end of a job waits for the names of its effects.
const listEffectsTimeout = time.Second

// ReadUnknownEffects returns the effects with an unknown outcome that a lease has left. It returns
// none if the sidecar does not respond in time.
func ReadUnknownEffects(ctx context.Context, c pb.LocalServiceClient, scope, leaseID string) []effect.Effect {
	ctx, cancel := context.WithTimeout(ctx, listEffectsTimeout)
	defer cancel()
	list, err := c.Effects(ctx, &pb.EffectsRequest{Scope: scope, State: string(effect.Unknown)})
	if err != nil {
		return nil
	}
	effects, err := wire.FromEffects(list.GetEffects())
	if err != nil {
		return nil
	}
	return slices.DeleteFunc(effects, func(e effect.Effect) bool { return e.Lease != leaseID })
}

// DescribeUnknownOutcomes is the last line of a job whose sidecar has not reported a block. The scope can
// still be blocked: the sidecar may have had no response to the release. It names the
// oldest effect of left, which may lack some of those that are counted.
func DescribeUnknownOutcomes(scopes string, count int, left []effect.Effect, isShared bool) string {
	if len(left) == 0 {
		return fmt.Sprintf("%s: unknown outcomes: %d. Check at the provider whether these writes were applied", scopes, count)
	}
	oldest := slices.MinFunc(left, func(a, b effect.Effect) int { return a.StartedAt.Compare(b.StartedAt) })
	text := scopes + ": " + oldest.DescribeUnknown()
	if count > 1 {
		text += fmt.Sprintf(" (1 of %d unknown outcomes)", count)
	}
	if isShared {
		return text + ". The lease was shared, so this does not block the scope"
	}
	return text + ". Check what was applied. `forgeyard explain SCOPE` shows whether this blocks the scope, and until when"
}
