package node

import (
	"maps"
	"slices"

	"github.com/forgeyard/concurrency/shared/lease"
)

// accounts tells the authority what leases have left behind that ended without a release. It tells
// only what the journal provably knows, and only when nothing acts under the lease any more (I6).
type accounts struct {
	*Node
	covers    map[string]Cover       // by lease: what this node may have to account for
	owed      map[string]lease.Lease // by the last set: what the authority waits to hear about
	uncovered int                    // of those
	busy      map[string]bool        // a message about the lease is under way
}

// cover begins the account of a grant, before its first effect.
func (n *accounts) cover(h *hold) Cover {
	c := Cover{Lease: h.lease, Scope: h.term.Scope, Epoch: h.term.Epoch, Journal: n.cfg.Journal, At: n.now.Wall}
	n.covers[c.Lease] = c
	return c
}

// covered reports whether the journal knows every effect of a lease.
func (n *accounts) covered(id string) bool {
	c, ok := n.covers[id]
	return ok && c.Journal == n.cfg.Journal
}

// idle reports whether nothing acts under a lease, and the authority can be asked about it.
func (n *accounts) idle(id string) bool {
	return n.session.id != "" && !n.busy[id] && !slices.ContainsFunc(n.holds.byLease[id], func(h *hold) bool { return !h.stage.quiet() })
}

// listed takes the leases that a set names as owed.
func (n *accounts) listed(owed []lease.Lease) {
	clear(n.owed)
	n.uncovered = 0
	for _, l := range owed {
		if n.owed[l.ID] = l; n.covered(l.ID) {
			continue
		}
		if n.uncovered++; !l.Accounted {
			n.report(Report{What: NotCovered, Lease: refOfLease(&l)})
		}
	}
	n.reviewAll()
	n.patrol.listed()
}

func (n *accounts) reviewAll() {
	if len(n.owed) == 0 {
		return
	}
	for _, id := range slices.Sorted(maps.Keys(n.owed)) {
		n.review(id)
	}
}

// review asks the journal about an owed lease.
func (n *accounts) review(id string) {
	if _, owed := n.owed[id]; owed && n.covered(id) && n.idle(id) {
		n.count(Count{Lease: id, purpose: toAccount})
	}
}

// send tells the authority what is new.
func (n *accounts) send(id string, q lease.Quiescence) {
	if l, owed := n.owed[id]; owed && n.idle(id) && (!l.Accounted || l.Unknown != q.Unknown) {
		n.busy[id] = true
		n.session.command(Command{Account: &AccountCommand{LeaseRef: n.covers[id].ref(), Quiescence: q}})
	}
}

func (n *accounts) answered(r *Reply) {
	c := r.To.Command.Account
	delete(n.busy, c.Lease)
	report := Report{Lease: c.LeaseRef, Count: c.Unknown, Detail: r.Answer.Detail}
	switch {
	case r.Err != nil:
		report.What, report.Detail = AccountFailed, r.problem()
	case r.Answer.Code == lease.Done && c.Unknown > 0:
		report.What = AccountUnknown
		if l, ok := n.owed[c.Lease]; ok {
			l.Accounted, l.Unknown = true, c.Unknown
			n.owed[c.Lease] = l
		}
	case done(r.Answer):
		report.What = AccountSettled
		n.settle(c.Lease)
	default: // the next heartbeat brings it up again
		report.What, report.Detail = AccountRefused, r.problem()
	}
	n.report(report)
}

// released takes what the authority made of a release. That settles no lease which had ended before.
func (n *accounts) released(id string, a *lease.Answer) {
	switch _, known := n.covers[id]; {
	case !known:
	case a.Code == lease.Done && a.Lease != nil && !a.Lease.Unsettled:
		n.settle(id)
	default:
		n.sets.need() // it says whether an account is waited for
		n.patrol.soon()
	}
}

// settle forgets a lease of which nothing is owed any more.
func (n *accounts) settle(id string) {
	if _, owed := n.owed[id]; owed && !n.covered(id) {
		n.uncovered--
	}
	delete(n.covers, id)
	delete(n.owed, id)
	n.records.write(DeleteCover(id))
}

func (n *accounts) sessionEnded() { clear(n.busy) }
