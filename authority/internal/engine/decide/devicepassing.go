package decide

import (
	"github.com/forgeyard/concurrency/authority/internal/fleet/inventory"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/waitqueue"
)

// inventory.Line decides who may pass a waiter for several devices. This file stores what it needs for that.

// recordPasses tells the waiters for several devices that w was granted its choice.
func (s *txDevices) recordPasses(line *inventory.Line, passed []passedWaiter, w waitqueue.Waiter, choice inventory.Choice) {
	for _, p := range passed {
		for _, d := range choice {
			waiter, _ := s.tx.lookupWaiter(p.waiter.ID)
			if passes, hasChanged := line.RecordGrant(waiter, w, d); hasChanged {
				waiter.Passes = passes
				s.tx.putWaiter(waiter)
			}
		}
	}
}

// recordStalls begins the stall of each waiter that holds w back, and waits for the process of w.
func (s *txDevices) recordStalls(f lease.Facts, line *inventory.Line, w waitqueue.Waiter) {
	for _, id := range line.ListStalled(w) {
		waiter, _ := s.tx.lookupWaiter(id)
		if waiter.Passes.StalledAt.IsZero() {
			waiter.Passes.StalledAt = f.Now
			s.tx.putWaiter(waiter)
		}
		s.tx.scheduleQueueCheck(w.ScopeRequests[0].Scope, inventory.FindEndOfStall(waiter))
	}
}
