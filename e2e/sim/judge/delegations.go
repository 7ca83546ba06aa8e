package judge

import (
	"slices"

	"github.com/forgeyard/concurrency/e2e/sim/story"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// NoteUse judges a lease that a node has granted by itself, when it first shows it: its epoch is one that
// was delegated to that node and is above those of earlier uses (I2), and no freeze was acknowledged. It
// succeeds the use before it.
func (j *Judge) NoteUse(node string, t *ownership.Term) {
	of := j.ledgerOf(t.Scope)
	all := slices.Concat(of.all, of.undone)
	at := slices.IndexFunc(all, func(d *Grant) bool { return d.lease.Node == node && d.lease.Delegates(t.Epoch) })
	l := lease.Lease{
		ID:         t.Lease,
		Scope:      t.Scope,
		Epoch:      t.Epoch,
		Holder:     t.Holder,
		Node:       node,
		Slots:      []int{0},
		Purpose:    lease.Work,
		AcquiredAt: j.Clock(),
	}
	g := &Grant{lease: l, ledger: of, judge: j, grantedAt: j.now()}
	j.uses[grantKey{l.ID, l.Epoch}] = g
	if at < 0 {
		j.Break("I2", "%s grants epoch %d of %s, which was not delegated to it", node, l.Epoch, l.Scope.Name())
		return
	}
	d := all[at]
	g.delegation, d.acted = d, true
	j.notes.Count(story.DelegationUsed)
	j.notes.Say("%s is granted to %s", g, l.Holder.ID)
	if last := d.lastUse; last != nil {
		last.successor = g
		if last.lease.Epoch >= l.Epoch {
			j.Break("I2", "%s follows %s", g, last)
		}
	}
	d.lastUse = g
	if !d.announced {
		j.checkNotFrozen(g, j.now())
	}
}

// AnnounceDelegations notes that an operator was told that these delegations may still be used.
func (j *Judge) AnnounceDelegations(isNamed func(lease.Lease) bool) {
	for _, g := range j.grants {
		g.announced = g.announced || g.lease.IsDelegation() && isNamed(g.lease)
	}
}

// noteConversion judges the lease that the authority has stored for a use. That was judged when it began.
func (j *Judge) noteConversion(g, use *Grant) {
	j.notes.Count(story.UseConverted)
	if use.successor != nil {
		j.Break("I2", "%s is converted after %s", use, use.successor)
	}
	j.grants[grantKey{g.lease.ID, g.lease.Epoch}], g.ledger.all = g, append(g.ledger.all, g)
	g.ledger.setLastGrant(g)
	if !g.ended {
		j.checkSlotsFree(g)
		g.ledger.held = append(g.ledger.held, g)
	}
}

// findSuccessor returns the next grant of a slot of g, or nil. A use goes on in its own conversion.
func (g *Grant) findSuccessor() *Grant {
	if g.successor != nil || g.delegation == nil {
		return g.successor
	}
	next := g.delegation.successor
	for next != nil && next.lease.ID == g.lease.ID {
		next = next.successor
	}
	return next
}

func (j *Judge) countDelegations(lines []lease.Audit) {
	for _, line := range lines {
		switch line.Action {
		case "scope-delegated":
			j.notes.Count(story.Delegated)
		case "delegation-recalled":
			j.notes.Count(story.DelegationRecalled)
		case "delegation-used":
			j.notes.Count(story.UseReported)
		}
	}
}
