package chaos_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"

	"github.com/forgeyard/concurrency/shared/epoch"
)

const delegatedScopes = "acme/environment:free-loop-"

// runLoops runs short jobs on one node and one scope, so that it is delegated, until a job of any node
// recalls it. Each loop has a new scope, because a recall pauses delegations.
func (w *world) runLoops(ctx context.Context, rng *rand.Rand, c *tally) {
	for loop := 0; ctx.Err() == nil; loop++ {
		n, scope := w.nodes[rng.IntN(len(w.nodes))], fmt.Sprint(delegatedScopes, loop)
		var last epoch.Epoch
		for range 3 + rng.IntN(30) {
			last = w.runController(ctx, rng, c, n, scope, job{writes: 1, late: rng.IntN(3) == 0})
		}
		var running sync.WaitGroup
		own := rand.New(rand.NewPCG(rng.Uint64(), 0))
		running.Go(func() { w.runController(ctx, own, c, n, scope, newJob(own)) })
		next := w.runController(ctx, rng, c, w.nodes[rng.IntN(len(w.nodes))], scope, newJob(rng))
		running.Wait()
		if next.Generation() == last.Generation() && next > last+2 { // it has skipped the rest of a block
			c.recalls.Add(1)
		}
	}
}
