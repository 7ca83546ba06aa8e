package judge

// setLastGrant makes g the last grant of its slots.
func (of *ledger) setLastGrant(g *Grant) {
	for _, slot := range g.lease.Slots {
		if former := of.last[slot]; former != nil && former.successor == nil {
			former.successor = g
		}
		of.last[slot] = g
	}
}

// Replaced reports whether a slot of the lease was granted again.
func (g *Grant) Replaced() bool { return g.findSuccessor() != nil }

// IsInvalid reports whether the lease was replaced, or a recovery has left it out.
func (g *Grant) IsInvalid() bool { return g.Replaced() || g.isUndone() }

func (g *Grant) isUndone() bool { return g.undone || g.delegation != nil && g.delegation.undone }

// Acts judges I5 and I11: nothing acts under a lease that is invalid.
func (j *Judge) Acts(g *Grant, who, how string) {
	g.acted = true
	if g.isUndone() {
		j.Break("I11", "%s %s under %s, which a recovery has lost", who, how, g)
	}
	if g.Replaced() {
		j.Break("I5", "%s %s under %s, after the grant of %s", who, how, g, g.findSuccessor())
	}
}
