package gate

// AddSentWrites changes the number of sent writes of the lease: by 1 before a write is sent, and by -1 if
// nothing of it has left after all.
func (p Permit) AddSentWrites(n int64) {
	if p.hold == nil {
		return
	}
	if c := p.hold.counter.Load(); c != nil {
		c.sent.Add(n)
	}
}

// CountSentWrites returns how many writes were sent under a lease. known is false if no hold has the
// lease, or if it is older than this process.
func (g *Gate) CountSentWrites(lease string) (n uint64, known bool) {
	g.counters.mu.Lock()
	defer g.counters.mu.Unlock()
	c := g.counters.byLease[lease]
	if c == nil || c.restored {
		return 0, false
	}
	return uint64(max(c.sent.Load(), 0)), true
}
