package gate

import (
	"sync"
	"sync/atomic"
)

// leaseCounter counts the admitted requests of one lease, over all holds that share it.
type leaseCounter struct {
	lease    string
	restored bool           // an earlier process may have admitted more
	holds    int            // guarded by the mutex of leaseCounters
	config   *configuration // of its grant; guarded by the mutex of configurations
	admitted atomic.Int64
	sent     atomic.Int64 // the writes among them that were sent
	unread   atomic.Int64 // the writes among them whose requests and responses the sidecar has not read
}

// leaseCounters has a counter for each lease that a hold names.
type leaseCounters struct {
	mu      sync.Mutex
	byLease map[string]*leaseCounter
}

// assignLease makes h count for a lease, or for none if that is empty.
func (c *leaseCounters) assignLease(h *hold, lease string, restored bool) {
	old := h.counter.Load()
	if old == nil && lease == "" || old != nil && old.lease == lease {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if old != nil {
		old.holds--
		if old.holds == 0 {
			delete(c.byLease, old.lease)
		}
	}
	if lease == "" {
		h.counter.Store(nil)
		return
	}
	next := c.byLease[lease]
	if next == nil {
		next = &leaseCounter{lease: lease, restored: restored}
		c.byLease[lease] = next
	}
	next.holds++
	h.counter.Store(next)
}

// isShared reports whether another hold has the lease of h.
func (c *leaseCounters) isShared(h *hold) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	counter := h.counter.Load()
	return counter != nil && counter.holds > 1
}

// hasHold reports whether any hold has the lease.
func (c *leaseCounters) hasHold(lease string) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.byLease[lease] != nil
}

// CountAdmitted returns how many requests Admit has passed under a lease. known is false if no hold
// has the lease, or if it is older than this process.
func (g *Gate) CountAdmitted(lease string) (n int64, known bool) {
	g.counters.mu.Lock()
	defer g.counters.mu.Unlock()
	if c := g.counters.byLease[lease]; c != nil && !c.restored {
		return c.admitted.Load(), true
	}
	return 0, false
}
