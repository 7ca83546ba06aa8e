package keeper

import (
	"context"
	"fmt"

	"github.com/forgeyard/concurrency/sidecar/node"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// Start requests a hold and returns at once, with its key and a channel of notices. The channel
// keeps only the latest notice, and is closed after the final one. A request with the command id of
// an earlier one of the same user attaches to it, or gets its end if that was owned. If it asks for
// something else, that is a *node.CommandIDError. A caller that gives up must call Abandon.
func (k *Keeper) Start(ctx context.Context, r node.Request) (key ownership.Key, notices <-chan node.Notice, err error) {
	keys := make([]ownership.Key, 1+len(r.More))
	for i := range keys {
		keys[i] = ownership.NewKey()
	}
	err = k.runOnLoop(ctx, func() error {
		if ended := k.findEndedRequest(r); ended != nil {
			last, err := ended.ReplayAcquire(r)
			key, notices = last.Key, newFinalChannel(last)
			return err
		}
		fresh := k.watchers.add(keys[0]) // the request may end in this step
		a := k.stepNode(node.Start{Request: r, Keys: keys})
		key = a.Hold
		notices = fresh
		if key == keys[0] {
			return nil
		}
		k.watchers.remove(keys[0], fresh)
		if a.Err == nil {
			notices, a.Err = k.watchers.watchHold(k.core, key)
		}
		return a.Err
	})
	return key, notices, err
}

// Acquire calls Start and waits for ownership. If ctx ends first, the request is abandoned and any
// grant is released. Errors: *RefusedError, ErrStopped, ctx's.
func (k *Keeper) Acquire(ctx context.Context, r node.Request) (last node.Notice, err error) {
	key, notices, err := k.Start(ctx, r)
	if err != nil {
		return last, err
	}
	for last.State != ownership.Owned {
		select {
		case <-ctx.Done():
			k.Abandon(key)
			return last, ctx.Err()
		case <-k.stopped:
			return last, ErrStopped
		case last = <-notices:
			if last.Final {
				return last, &RefusedError{Term: last.Term}
			}
		}
	}
	return last, nil
}

// Claim says that the caller of a request with Claims is there to use what was granted.
// It changes nothing for any other hold. Errors: ErrStopped, ctx's.
func (k *Keeper) Claim(ctx context.Context, key ownership.Key) error {
	return k.runOnLoop(ctx, func() error {
		k.stepNode(node.Claim{Hold: key})
		return nil
	})
}

// KeepAlive says that the caller with this node.Binding.Client runs. Errors: ErrStopped, ctx's.
func (k *Keeper) KeepAlive(ctx context.Context, uid uint32, client string) error {
	return k.runOnLoop(ctx, func() error {
		k.stepNode(node.KeepAlive{UID: uid, Client: client})
		return nil
	})
}

// ReturnTicket hands a node.ReturnTicket to the node, and returns when the next process of the sidecar would know
// it. Errors: node.ErrNoHold, ErrStopped, that of the write, ctx's.
func (k *Keeper) ReturnTicket(ctx context.Context, uid uint32, ticket string) error {
	return k.stepAndAwaitWrite(ctx, node.ReturnTicket{UID: uid, Ticket: ticket})
}

// stepAndAwaitWrite hands an event to the node, and returns the result of the Write of that step.
func (k *Keeper) stepAndAwaitWrite(ctx context.Context, e node.Event) error {
	stored := make(result, 1)
	err := k.runOnLoop(ctx, func() error {
		k.stored = stored
		return k.stepNode(e).Err
	})
	if err != nil {
		return err
	}
	return k.awaitResult(ctx, stored)
}

// Reattach binds a hold to the holder of its key after a restart, names its work, or binds it to a
// time. A change of the work and a time are durable when it returns. Errors: node.ErrNoHold, ErrStopped, ctx's, the disk's.
func (k *Keeper) Reattach(ctx context.Context, key ownership.Key, uid uint32, b node.Binding) error {
	stored := make(result, 1)
	err := k.runOnLoop(ctx, func() error {
		before, ok := k.core.Held(key)
		if known := b.Work == before.Binding.Work && k.unstored[key] == nil; !ok || known && b.Detach == 0 {
			stored <- nil
		} else {
			k.stored, k.unstored[key] = stored, stored
		}
		return k.stepNode(node.Attach{Hold: key, UID: uid, Binding: b}).Err
	})
	if err != nil {
		return err
	}
	if err := k.awaitResult(ctx, stored); err != nil {
		return err
	}
	k.postToLoop(func() {
		if k.unstored[key] == stored {
			delete(k.unstored, key)
		}
	})
	return nil
}

// Watch sends a notice at every change, the latest wins, and closes after the
// final one or with ctx.
func (k *Keeper) Watch(ctx context.Context, key ownership.Key) (<-chan node.Notice, error) {
	var notices chan node.Notice
	err := k.tickAndRun(ctx, func() (err error) {
		notices, err = k.watchers.watchHold(k.core, key)
		return err
	})
	if err != nil {
		return nil, err
	}
	context.AfterFunc(ctx, func() { k.postToLoop(func() { k.watchers.remove(key, notices) }) })
	return notices, nil
}

// Held returns one hold. Errors: node.ErrNoHold, ErrStopped, ctx's.
func (k *Keeper) Held(ctx context.Context, key ownership.Key) (h node.Held, err error) {
	err = k.tickAndRun(ctx, func() (err error) {
		h, err = k.findHeld(key)
		return err
	})
	return h, err
}

// HeldWithFreshPolicy is Held, and also asks the authority for the hold's policy. It does not wait for the response,
// so only a later call has the FreshPolicy.
func (k *Keeper) HeldWithFreshPolicy(ctx context.Context, key ownership.Key) (h node.Held, err error) {
	err = k.tickAndRun(ctx, func() (err error) {
		k.stepNode(node.FetchPolicy{Hold: key})
		h, err = k.findHeld(key)
		return err
	})
	return h, err
}

// Holds returns every hold, the oldest first.
func (k *Keeper) Holds(ctx context.Context) ([]node.Held, error) {
	return k.listHolds(ctx, func() []ownership.Key { return k.core.Keys() })
}

// FindHolds returns the holds of node.Node.FindKeys.
func (k *Keeper) FindHolds(ctx context.Context, f node.Filter) ([]node.Held, error) {
	return k.listHolds(ctx, func() []ownership.Key { return k.core.FindKeys(f) })
}

// Sync blocks until the loop has handled what is due. Errors: ErrStopped, ctx's.
func (k *Keeper) Sync(ctx context.Context) error {
	return k.tickAndRun(ctx, func() error { return nil })
}

// listHolds calls listKeys in the loop.
func (k *Keeper) listHolds(ctx context.Context, listKeys func() []ownership.Key) (all []node.Held, err error) {
	err = k.tickAndRun(ctx, func() error {
		for _, key := range listKeys() {
			h, _ := k.findHeld(key)
			all = append(all, h)
		}
		return nil
	})
	if err != nil {
		return nil, fmt.Errorf("list holds: %w", err)
	}
	return all, nil
}

func (k *Keeper) findHeld(key ownership.Key) (node.Held, error) {
	h, ok := k.core.Held(key)
	if !ok {
		return h, node.ErrNoHold
	}
	h.InFlight = k.cfg.Gate.InFlight(key)
	return h, nil
}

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
