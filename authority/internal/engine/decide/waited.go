package decide

import (
	"cmp"
	"time"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/waitqueue"
)

// minUnqueuedWait separates a job that has waited outside the queue from a request that was only slow to arrive.
const minUnqueuedWait = time.Second

// measureWait returns how long the job of w has waited since it first asked. It is 0 for an immediate grant.
func (s *txState) measureWait(f lease.Facts, w waitqueue.Waiter) time.Duration {
	askedAt := cmp.Or(w.AskedAt, w.EnqueuedAt, f.Now)
	waited := f.Now.Sub(askedAt).Round(time.Millisecond)
	if s.queues.newRequests[w.ID] && waited < minUnqueuedWait {
		return 0
	}
	return waited
}

// addWaitedMark adds the wait of its job to a grant.
func addWaitedMark(waited time.Duration, ch *lease.Change, granted *lease.Lease) {
	if waited <= 0 {
		return
	}
	markGrant(ch, granted, func(l lease.Lease) lease.Lease { return l.MarkWaited(waited) })
}
