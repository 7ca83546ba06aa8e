package keeper

import (
	"context"
	"fmt"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/sidecar/node"
)

// Registration implements the uplink's Registrar.
func (k *Keeper) Registration() (r node.Registration, err error) {
	err = k.runOnLoop(context.Background(), func() error {
		var ok bool
		if r, ok = k.core.Registration(); !ok {
			return ErrStopped
		}
		r.Receipts = k.cfg.Cache.Receipts()
		return nil
	})
	return r, err
}

// Registered implements the uplink's Registrar. It returns when the session is durable.
func (k *Keeper) Registered(ctx context.Context, r node.Registered) error {
	k.cfg.Health.Connected()
	return k.postEventAndWait(ctx, r, &k.joined)
}

// Waiting implements the uplink's Registrar.
func (k *Keeper) Waiting(a lease.Answer) {
	if a.Reason == lease.NodeConflict {
		k.metrics.conflicts.Inc()
	}
	k.postEvent(node.NotRegistered{Answer: a})
}

// ConnectFailed implements the uplink's Registrar.
func (k *Keeper) ConnectFailed(why string) { k.postEvent(node.ConnectFailed{Why: why}) }

// Disconnected implements the uplink's Registrar.
func (k *Keeper) Disconnected() { k.postEvent(node.Disconnected{}) }

// Nudged implements the uplink's Registrar.
func (k *Keeper) Nudged(v lease.SetVersion) { k.postEvent(node.Nudged{Version: v}) }

// News handles a version hint that comes with pushed grants.
func (k *Keeper) News(news node.News) { k.postEvent(news) }

// Close ends the session if nothing is held under it. The node's next process then registers at
// once, with another data directory or on another machine too. With holds it does nothing, and the
// next process resumes the session. Close the listeners first: afterwards nothing registers any more.
func (k *Keeper) Close(ctx context.Context) error {
	done := make(result, 1)
	k.postToLoop(func() { // on the loop, so that no hold ends between the two
		journal, ok := k.cfg.Effects.(interface{ IsSettled() bool })
		k.closed = done
		k.stepNode(node.Close{JournalSettled: ok && journal.IsSettled()})
	})
	err := k.awaitResult(ctx, done)
	if err != nil && ctx.Err() != nil {
		return fmt.Errorf("close session: %w: %w", ErrUnreachable, err)
	}
	return err
}

// postEventAndWait hands an event to the node, and waits for the result that a later step delivers to slot.
func (k *Keeper) postEventAndWait(ctx context.Context, e node.Event, slot *result) error {
	done := make(result, 1)
	k.postToLoop(func() {
		*slot = done
		k.stepNode(e)
	})
	return k.awaitResult(ctx, done)
}
