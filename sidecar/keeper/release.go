package keeper

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/forgeyard/concurrency/shared/boottime"
	"github.com/forgeyard/concurrency/sidecar/node"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// Release ends a hold cleanly: no new effect starts, running ones settle, and the authority gets
// the receipt. It returns the final notice. If the scope is reset first, it returns the notice that
// says so, and the reset continues without the caller. It also returns when the lease has expired,
// which no authority has to confirm. Releasing a Lost hold forgets it. The first key of a request
// for several scopes releases all. With NoWait it returns when the release is stored and being
// sent. It returns ErrSuccessNotStored if the success of an ordinal cannot be stored.
//
// If the hold has asked for the grace and is suspended, Release first waits until it is confirmed or lost.
func (k *Keeper) Release(ctx context.Context, key ownership.Key, e node.Ending) (node.Notice, error) {
	for {
		n, err := k.tryRelease(ctx, key, e)
		if !errors.Is(err, node.ErrSuspended) {
			return n, err
		}
		if err := k.awaitVerdict(ctx, key); err != nil {
			return node.Notice{}, err
		}
	}
}

// awaitVerdict returns when no hold of a key is uncertain any more.
func (k *Keeper) awaitVerdict(ctx context.Context, key ownership.Key) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	notices, err := k.Watch(ctx, key)
	if err != nil {
		return err
	}
	isUncertain := func(t ownership.Term) bool { return t.State == ownership.Uncertain }
	for {
		select {
		case <-k.stopped:
			return ErrStopped
		case n, open := <-notices:
			if !open || !isUncertain(n.Term) && !slices.ContainsFunc(n.More, isUncertain) {
				return ctx.Err()
			}
		}
	}
}

func (k *Keeper) tryRelease(ctx context.Context, key ownership.Key, e node.Ending) (node.Notice, error) {
	var notices chan node.Notice
	written := make(result, 1)
	e.NoWait = e.NoWait && e.HandOnTo == ""
	err := k.tickAndRun(ctx, func() (err error) {
		notices, err = k.watchers.watchHold(k.core, key)
		k.stored = written
		if answer := k.stepNode(node.Release{Hold: key, Ending: e}); errors.Is(answer.Err, node.ErrSuspended) {
			k.watchers.remove(key, notices)
			return answer.Err
		}
		return err
	})
	if err != nil {
		return node.Notice{}, err
	}
	awaitWrite := sync.OnceValue(func() error { return k.awaitResult(ctx, written) })
	e.NoWait = e.NoWait && awaitWrite() == nil // or the next process would not know of the release
	n, err := k.awaitReleased(ctx, notices, e)
	switch {
	case err != nil:
	case n.CarriesSuccess && awaitWrite() != nil:
		err = newSuccessNotStoredError(awaitWrite())
	case n.Cleaning: // the authority does not have the release yet
		_ = awaitWrite() // a failed write is logged, and the reset goes on
	}
	return n, err
}

func newSuccessNotStoredError(cause error) error {
	return fmt.Errorf("%w: %w; check `forgeyard sidecar status`", ErrSuccessNotStored, cause)
}

// AwaitEnd returns when a hold that was released has reached its end.
func (k *Keeper) AwaitEnd(ctx context.Context, key ownership.Key) error {
	terms, err := k.Watch(ctx, key)
	if errors.Is(err, node.ErrNoHold) {
		return nil
	}
	for open := err == nil; open; {
		select {
		case _, open = <-terms:
		case <-k.stopped:
			return ErrStopped
		}
	}
	return cmp.Or(err, ctx.Err())
}

// ReleaseAll releases every hold, for a stop that is not followed by a start.
func (k *Keeper) ReleaseAll(ctx context.Context) error {
	held, err := k.Holds(ctx)
	if err != nil {
		return err
	}
	for _, h := range held {
		if _, err := k.Release(ctx, h.Term.Key, node.Ending{}); err != nil && !errors.Is(err, node.ErrNoHold) { // it went with another
			return fmt.Errorf("release %s: %w", h.Term.Scope, err)
		}
	}
	for _, h := range held {
		if err := k.AwaitEnd(ctx, h.Term.Key); err != nil {
			return fmt.Errorf("release %s: %w", h.Term.Scope, err)
		}
	}
	return nil
}

// Abandon ends a hold whose caller is gone: the gate closes and what is in
// flight is cut at once (FC-12).
func (k *Keeper) Abandon(key ownership.Key) { k.postEvent(node.Abandon{Hold: key}) }

// Silence reports that the work of a caller (Binding.Work) has stopped completely. If its hold was lost, the
// end counts as applied from then on (DESIGN 3, Session 7).
func (k *Keeper) Silence(key ownership.Key) { k.postEvent(node.Silent{Hold: key}) }

// ReportPaused reports that the work of a caller is paused, as node.Paused does.
func (k *Keeper) ReportPaused(key ownership.Key, period boottime.Instant) {
	k.postEvent(node.Paused{Hold: key, For: period})
}
