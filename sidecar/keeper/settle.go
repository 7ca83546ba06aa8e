package keeper

import (
	"context"
	"fmt"

	"github.com/forgeyard/concurrency/sidecar/node"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// Settle is the first half of a release (DESIGN 3, Group modes). From now on no effect starts under
// the hold, over a restart too. The call returns when those in flight have an outcome, Unknown
// included. The lease is kept, so that the caller can finish its own record before it calls Release.
// With ctx's error something still runs. Errors: node.ErrNoHold when nothing is owned, ErrStopped, ctx's,
// the disk's.
func (k *Keeper) Settle(ctx context.Context, key ownership.Key) (node.Notice, error) {
	var notices chan node.Notice
	written := make(result, 1)
	err := k.runOnLoop(ctx, func() (err error) {
		k.stored = written
		if err = k.stepNode(node.Settle{Hold: key}).Err; err == nil {
			notices, err = k.watchers.watchHold(k.core, key)
		}
		return err
	})
	if err != nil {
		return node.Notice{}, err
	}
	n := <-notices
	if err = k.awaitResult(ctx, written); err == nil {
		err = k.awaitSettled(ctx, n)
	}
	if stopped := k.tickAndRun(context.Background(), func() error { k.watchers.remove(key, notices); return nil }); stopped != nil {
		return n, stopped
	}
	if latest, changed := <-notices; changed {
		n = latest
	}
	return n, err
}

// awaitSettled waits until what ran under the holds of a notice has an outcome.
func (k *Keeper) awaitSettled(ctx context.Context, n node.Notice) error {
	for _, t := range append([]ownership.Term{n.Term}, n.More...) {
		var err error
		select {
		case <-k.cfg.Gate.Idle(t.Key):
			err = k.cfg.Effects.WaitSettled(ctx, t.Lease)
		case <-ctx.Done():
			err = ctx.Err()
		case <-k.stopped:
			err = ErrStopped
		}
		if err != nil {
			return fmt.Errorf("settle %s: %w", t.Scope, err)
		}
	}
	return nil
}
