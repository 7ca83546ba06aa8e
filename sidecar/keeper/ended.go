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
}

func newEndedHolds(stored []node.EndedHold) endedHolds {
	x := endedHolds{bySlot: map[uint64]*node.EndedHold{}, byKey: map[string]*node.EndedHold{}, byCommand: map[commandid.Key]*node.EndedHold{}}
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

// recordEnds keeps the holds that a step has ended. The write that deletes them stores their ends.
func (x *endedHolds) recordEnds(w *node.Work) {
	for _, e := range w.Ended {
		e.Number = x.next
		x.add(&e)
		w.Write.Changes = append(w.Write.Changes, e)
	}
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
