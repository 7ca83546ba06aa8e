package gate

// AddSentWrites changes the number of sent writes of the lease: by 1 before a write is sent, and by -1 if
// nothing of it has left after all.
func (p Permit) AddSentWrites(n int64) {
	if c := p.findCounter(); c != nil {
		c.sent.Add(n)
	}
}

// AddUnreadWrites changes the number of writes of the lease that the sidecar cannot read: by 1 before a raw
// connection or a declared effect begins, and by -1 if it has read that to its end after all.
func (p Permit) AddUnreadWrites(n int64) {
	if c := p.findCounter(); c != nil {
		c.unread.Add(n)
	}
}

func (p Permit) findCounter() *leaseCounter {
	if p.hold == nil {
		return nil
	}
	return p.hold.counter.Load()
}

// findWholeCounter returns nil if no hold has the lease, or if it is older than this process.
func (g *Gate) findWholeCounter(lease string) *leaseCounter {
	g.counters.mu.Lock()
	defer g.counters.mu.Unlock()
	c := g.counters.byLease[lease]
	if c == nil || c.restored {
		return nil
	}
	return c
}

// HasReadAllWrites reports whether a lease has no unread write. It is false if no hold has the lease, or if it is
// older than this process.
func (g *Gate) HasReadAllWrites(lease string) bool {
	c := g.findWholeCounter(lease)
	return c != nil && c.unread.Load() == 0
}

// CountSentWrites returns how many writes were sent under a lease. known is false if no hold has the
// lease, or if it is older than this process.
func (g *Gate) CountSentWrites(lease string) (n uint64, known bool) {
	c := g.findWholeCounter(lease)
	if c == nil {
		return 0, false
	}
	return uint64(max(c.sent.Load(), 0)), true
}
