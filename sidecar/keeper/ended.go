package keeper

import (
	"context"

	"github.com/forgeyard/concurrency/sidecar/internal/commandid"
	"github.com/forgeyard/concurrency/sidecar/internal/storage/cache"
	"github.com/forgeyard/concurrency/sidecar/node"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// endedHolds are the last cache.MaxEnded holds that have ended, for late retries (I7).
type endedHolds struct {
	next      uint64
	bySlot    map[uint64]*node.EndedHold
	byKey     map[string]*node.EndedHold
	byCommand map[commandid.Key]*node.EndedHold
	// successes has the results with an ordinal, by lease. Their write may have failed.
	successes map[string]node.LeaseResult
}

func newEndedHolds(stored []node.EndedHold) endedHolds {
	x := endedHolds{
		bySlot: map[uint64]*node.EndedHold{}, byKey: map[string]*node.EndedHold{}, byCommand: map[commandid.Key]*node.EndedHold{},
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
		if id := (commandid.Key{UID: old.UID, ID: old.CommandID}); x.byCommand[id] == old {
			delete(x.byCommand, id)
		}
	}
	x.bySlot[e.Number%cache.MaxEnded], x.byKey[e.Terms[0].Key], x.next = e, e, e.Number+1
	if e.CommandID != "" {
		x.byCommand[commandid.Key{UID: e.UID, ID: e.CommandID}] = e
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
	e := k.ended.byCommand[commandid.Key{UID: r.UID, ID: r.CommandID}]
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
