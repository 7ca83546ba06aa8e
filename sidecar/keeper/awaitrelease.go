package keeper

import (
	"context"
	"slices"
	"time"

	"github.com/forgeyard/concurrency/shared/boottime"
	"github.com/forgeyard/concurrency/sidecar/node"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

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
			if n.Given() && (n.Final || !n.Keeps) || e.NoWait && n.Sent {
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
