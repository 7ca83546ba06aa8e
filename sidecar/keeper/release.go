package keeper

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/forgeyard/concurrency/shared/boottime"
	"github.com/forgeyard/concurrency/sidecar/internal/storage/cache"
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
		k.ReportCancel(h.Term.Key)                                                                              // its job has not ended by itself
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

// ReportRemoteEnd reports that work on another machine has ended, as node.RemoteWorkEnded does.
func (k *Keeper) ReportRemoteEnd(key ownership.Key) { k.postEvent(node.RemoteWorkEnded{Hold: key}) }

// ReportCancel reports that the work under a hold was told to end, as node.Cancelled does.
func (k *Keeper) ReportCancel(key ownership.Key) { k.postEvent(node.Cancelled{Hold: key}) }

// ReportBypass returns when a node.ReportBypass is durable. Errors: node.ErrNoHold, ErrStopped, that of the write,
// ctx's.
func (k *Keeper) ReportBypass(ctx context.Context, key ownership.Key) error {
	return k.stepAndAwaitWrite(ctx, node.ReportBypass{Hold: key})
}

// ReportPaused reports that the work of a caller is paused, as node.Paused does.
func (k *Keeper) ReportPaused(key ownership.Key, period boottime.Instant) {
	k.postEvent(node.Paused{Hold: key, For: period})
}

// awaitReleased returns when the caller has released or lost all holds of a key.
func (k *Keeper) awaitReleased(ctx context.Context, notices <-chan node.Notice, e node.Ending) (node.Notice, error) {
	var last node.Notice
	expiry := k.cfg.Clock.NewTimer(time.Hour) // until the first notice, which is there already
	defer expiry.Stop()
	for {
		if at := k.lastResponseTime(last); at != 0 && !k.cfg.Clock.Boot().Before(at) {
			last.Detail = "the authority has not confirmed the release, and the lease has ended by its own time"
			return last, nil
		}
		select {
		case <-ctx.Done():
			return last, ctx.Err()
		case <-k.stopped:
			return last, ErrStopped
		case <-expiry.C():
		case n, open := <-notices:
			if !open {
				return last, nil
			}
			awaitsKeep := n.Keeps && !n.Final
			isDone := n.Given() && !awaitsKeep
			if isDone || (e.NoWait && n.Sent) {
				if n.Cleaning && e.HandOnTo != "" {
					n.Reason, n.Detail = ownership.NoSuccessor, "the scope is not handed on: it is reset first, and then goes to the next request in the queue"
				}
				return n, nil
			}
			last = n
		}
		expiry.Reset(max(k.lastResponseTime(last).Sub(k.cfg.Clock.Boot()), time.Second))
	}
}

// lastResponseTime is until when a release waits for the authority. A keep needs its response, so a caller
// that has asked for the grace waits that long too.
func (k *Keeper) lastResponseTime(n node.Notice) boottime.Instant {
	expiry := k.sessionExpiry(n)
	if expiry != 0 && n.Keeps && n.Grace {
		return expiry.Add(k.cfg.Grace)
	}
	return expiry
}

// sessionExpiry is when the session of a hold expires if nothing more is confirmed. It is zero if
// nothing was.
func (k *Keeper) sessionExpiry(n node.Notice) boottime.Instant {
	last := n.Deadline
	for _, t := range n.More {
		last = max(last, t.Deadline)
	}
	if last == 0 || slices.ContainsFunc(n.More, func(t ownership.Term) bool { return t.Deadline == 0 }) {
		return 0
	}
	return last.Add(k.cfg.Budget.Margin)
}

// endedHolds are the last cache.MaxEnded holds that have ended, for late retries (I7).
type endedHolds struct {
	next      uint64
	bySlot    map[uint64]*node.EndedHold
	byKey     map[string]*node.EndedHold
	byCommand map[node.CommandKey]*node.EndedHold
	// successes has the results with an ordinal, by lease. Their write may have failed.
	successes map[string]node.LeaseResult
}

func newEndedHolds(stored []node.EndedHold) endedHolds {
	x := endedHolds{
		bySlot:    map[uint64]*node.EndedHold{},
		byKey:     map[string]*node.EndedHold{},
		byCommand: map[node.CommandKey]*node.EndedHold{},
		successes: map[string]node.LeaseResult{},
	}
	for _, e := range stored {
		x.add(&e)
	}
	return x
}

// add forgets the record that e replaces on the disk.
func (x *endedHolds) add(e *node.EndedHold) {
	if old := x.bySlot[e.Number%cache.MaxEnded]; old != nil {
		if key := old.Terms[0].Key; x.byKey[key] == old {
			delete(x.byKey, key)
		}
		if id := (node.CommandKey{UID: old.UID, ID: old.CommandID}); x.byCommand[id] == old {
			delete(x.byCommand, id)
		}
	}
	x.bySlot[e.Number%cache.MaxEnded] = e
	x.byKey[e.Terms[0].Key] = e
	x.next = e.Number + 1
	if e.CommandID != "" {
		x.byCommand[node.CommandKey{UID: e.UID, ID: e.CommandID}] = e
	}
}

// recordEnds keeps the holds that a step has ended. The write that deletes them stores their ends,
// and their successes again: the next process must not find an end without its success.
func (x *endedHolds) recordEnds(w *node.Work) {
	x.trackSuccesses(w.Write.Changes)
	for _, e := range w.Ended {
		e.Number = x.next
		x.add(&e)
		w.Write.Changes = append(append(w.Write.Changes, e), x.listSuccesses(&e)...)
	}
}

func (x *endedHolds) trackSuccesses(changes []node.Change) {
	for _, change := range changes {
		switch c := change.(type) {
		case node.LeaseResult:
			delete(x.successes, c.Lease)
			if c.Ordinal != 0 {
				x.successes[c.Lease] = c
			}
		case node.DeleteResult:
			delete(x.successes, string(c))
		}
	}
}

// listSuccesses returns the changes that store what the release of e has reported.
func (x *endedHolds) listSuccesses(e *node.EndedHold) (changes []node.Change) {
	for _, t := range e.Terms {
		if r, ok := x.successes[t.Lease]; ok && e.Succeeded && t.State != ownership.Lost {
			changes = append(changes, r)
		}
	}
	return changes
}

// ReplayRelease returns the result of the release of a hold that has ended. It first stores its success.
// Errors: those of node.EndedHold.ReplayRelease, ErrSuccessNotStored, ErrStopped, ctx's.
func (k *Keeper) ReplayRelease(ctx context.Context, ended *node.EndedHold, again node.Ending) (node.Notice, error) {
	n, err := ended.ReplayRelease(again)
	if err != nil {
		return n, err
	}
	var writes []result
	err = k.runOnLoop(ctx, func() error {
		writes = k.storeSuccessAgain(ended, n.More)
		return nil
	})
	if err != nil {
		return n, err
	}
	for _, written := range writes {
		if err := k.awaitResult(ctx, written); err != nil {
			return n, newSuccessNotStoredError(err)
		}
	}
	return n, nil
}

// storeSuccessAgain writes the success of an ended hold, and of the others of its request. One that is still
// being released may have no result yet, so its release is repeated.
func (k *Keeper) storeSuccessAgain(ended *node.EndedHold, others []ownership.Term) (writes []result) {
	for _, t := range others {
		if n, known := k.core.Notice(t.Key); known && n.CarriesSuccess {
			k.stored = make(result, 1)
			writes = append(writes, k.stored)
			k.stepNode(node.Release{Hold: t.Key})
		}
	}
	written := make(result, 1)
	k.disk.enqueueWrite(node.Write{Changes: k.ended.listSuccesses(ended), Sync: true}, new(written))
	return append(writes, written)
}

// findEndedRequest returns the ended request that r is a retry of, unless the node still knows it.
func (k *Keeper) findEndedRequest(r node.Request) *node.EndedHold {
	e := k.ended.byCommand[node.CommandKey{UID: r.UID, ID: r.CommandID}]
	if e == nil {
		return nil
	}
	key, _ := ownership.ParseKey(e.Terms[0].Key) // no hold has the zero key
	if _, known := k.core.Held(key); known {
		return nil
	}
	return e
}

// FindEnded returns the last state of a hold of this user that has ended. Errors: node.ErrNoHold,
// ErrStopped, ctx's.
func (k *Keeper) FindEnded(ctx context.Context, key ownership.Key, uid uint32) (e *node.EndedHold, err error) {
	err = k.runOnLoop(ctx, func() error {
		found := k.ended.byKey[key.Secret()]
		if found == nil || found.UID != uid {
			return node.ErrNoHold
		}
		e = found
		return nil
	})
	return e, err
}

// newFinalChannel returns the notices of a hold that has ended.
func newFinalChannel(n node.Notice) <-chan node.Notice {
	ch := make(chan node.Notice, 1)
	ch <- n
	close(ch)
	return ch
}
