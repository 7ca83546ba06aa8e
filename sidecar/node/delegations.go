package node

import (
	"cmp"
	"slices"
	"time"

	"github.com/forgeyard/concurrency/shared/boottime"
	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
)

const (
	maxDelegations   = 1000
	minDelegatedUses = 16
	pauseAfterRecall = time.Minute // so that a scope does not go back and forth between nodes
)

// delegations asks for the scopes that this node uses again and again, and returns them (DESIGN 3,
// Delegation). None is stored: the next process knows a delegation only from the record of a running use.
type delegations struct {
	*Node
	byID    map[string]*delegation
	byScope map[scope.Scope]*delegation // the newest
	offers  offerCache
}

// delegation is a lease of the node itself.
type delegation struct {
	LeaseRef
	state       delegationState
	closed      bool             // no further use begins
	version     lease.SetVersion // an older set cannot have it yet
	first, next epoch.Epoch
	idleTimeout time.Duration
	grantedAt   boottime.Instant
	idleSince   boottime.Instant
	use         string // the lease id of the running use
	waiter      *hold  // of the request that waits for the delegation to arrive

	supersedable  bool
	unconvertible bool // a conversion has failed during the release of the use, which waits for no other
	unknown       int  // calls of that use with an unknown outcome
}

type delegationState uint8

const (
	requested  delegationState = iota // by a release that has no response yet
	delegated                         // the authority knows no use of it
	converting                        // its running use, without a response yet
	converted                         // its running use is an ordinary lease
	returned                          // its release is sent, or its session has ended
)

func (n *delegations) addDelegation(d *delegation) {
	n.byID[d.Lease] = d
	n.byScope[d.Scope] = d
}

func (n *delegations) removeDelegation(d *delegation) {
	delete(n.byID, d.Lease)
	if n.byScope[d.Scope] == d {
		delete(n.byScope, d.Scope)
	}
	n.uses.wakeWaiter(d)
}

// listWhere returns the delegations that match, in a stable order.
func (n *delegations) listWhere(matches func(*delegation) bool) (found []*delegation) {
	for _, d := range n.byID {
		if matches(d) {
			found = append(found, d)
		}
	}
	slices.SortFunc(found, func(a, b *delegation) int { return cmp.Compare(a.Lease, b.Lease) })
	return found
}

// requestWithRelease returns the delegation that the release of h asks for, if any. It asks for one if the
// response to a previous release command has offered it, and h could have been a use.
func (n *delegations) requestWithRelease(h *hold) lease.DelegationRequest {
	s := h.term.Scope
	if !n.offers.isOpen(s, n.now.Boot) {
		return lease.DelegationRequest{}
	}
	hasRoom := n.byScope[s] == nil && len(n.byScope) < maxDelegations
	if !hasRoom || !n.uses.isEligible(h.request) {
		return lease.DelegationRequest{}
	}
	tookTooLong := n.now.Boot.Sub(h.request.startedAt) >= maxUseTime
	if !h.isRenewed() || h.ending.HandOnTo != "" || tookTooLong {
		return lease.DelegationRequest{}
	}
	return n.newRequest(s, 0)
}

// newRequest asks for twice as many uses as the delegation before had.
func (n *delegations) newRequest(s scope.Scope, used int) lease.DelegationRequest {
	d := &delegation{Scope: s, Lease: n.newID()}
	n.addDelegation(d)
	return lease.DelegationRequest{LeaseID: d.Lease, Uses: min(max(2*used, minDelegatedUses), lease.MaxDelegatedUses)}
}

// handleReleaseReply takes an offer or a delegation from the response to a release. It must run before the
// version of that response is applied.
func (n *delegations) handleReleaseReply(c *ReleaseCommand, r *Reply) {
	a := &r.Answer
	if d := n.byID[c.Lease]; d != nil {
		n.removeDelegation(d)
	} else if a.Delegate > 0 {
		n.offers.extendOffer(c.Scope, n.fromNow(a.Delegate))
	}
	next := n.byID[c.Delegation.LeaseID]
	if next == nil {
		return
	}
	if r.Err == nil && len(a.More) > 0 {
		n.acceptDelegation(next, a)
		return
	}
	n.removeDelegation(next)
	if next.version != (lease.SetVersion{}) { // a set has listed it, so it is a stray one
		n.sets.fetchAfterHeartbeat()
	}
}

func (n *delegations) acceptDelegation(d *delegation, a *lease.Answer) {
	l := &a.More[0]
	for _, receipt := range a.Receipts {
		n.records.putReceipt(*l, receipt)
	}
	d.LeaseRef = leaseToRef(l)
	d.state = delegated
	d.version = a.Version
	d.idleTimeout = a.Delegate
	d.first = l.FirstEpoch()
	d.next = l.FirstEpoch()
	d.grantedAt = n.now.Boot
	d.idleSince = cmp.Or(d.idleSince, n.now.Boot)
	d.supersedable = l.Supersedable
	overtaken := !n.versions.Applied.Before(a.Version) // the applied set may have ended it
	if overtaken || d.closed {
		n.returnDelegation(d)
	}
	n.uses.wakeWaiter(d)
}

// returnDelegation releases an idle delegation. It asks for the next one, unless d is closed.
func (n *delegations) returnDelegation(d *delegation) {
	c := ReleaseCommand{LeaseRef: d.LeaseRef, Why: lease.Released, Unknown: d.unknown}
	d.state = returned
	if !d.closed {
		c.Delegation = n.newRequest(d.Scope, int(d.next-d.first))
		n.byScope[d.Scope].idleSince = d.idleSince
	}
	n.session.sendCommand(Command{Release: &c})
}

// closeDelegation lets no further use begin. An idle delegation goes back, and a running use is converted.
func (n *delegations) closeDelegation(d *delegation) {
	d.closed = true
	if d.state != delegated || n.session.id == "" {
		return
	}
	if d.use == "" {
		n.returnDelegation(d)
		return
	}
	n.uses.abortOrConvert(d)
}

func (n *delegations) closeAll() {
	for _, d := range n.listWhere(func(d *delegation) bool { return !d.closed }) {
		n.closeDelegation(d)
	}
}

// closeOverdue returns the delegations that are unused, and retries the conversions that have failed.
func (n *delegations) closeOverdue() {
	for _, d := range n.listWhere(n.isOverdue) {
		if d.closed || n.hasIdleTimeoutPassed(d) {
			n.closeDelegation(d)
		} else {
			n.returnDelegation(d)
		}
	}
}

// isOverdue reports whether d should have been converted, returned or renewed by now.
func (n *delegations) isOverdue(d *delegation) bool {
	if d.state != delegated {
		return false
	}
	if d.closed {
		return true
	}
	return d.use == "" && (n.hasIdleTimeoutPassed(d) || n.isSpent(d))
}

func (n *delegations) hasIdleTimeoutPassed(d *delegation) bool {
	return n.hasPassed(d.idleSince.Add(d.idleTimeout))
}

// isSpent reports whether d has to be renewed before the next use.
func (n *delegations) isSpent(d *delegation) bool {
	return d.next >= epoch.Epoch(d.Epoch) || n.hasPassed(d.grantedAt.Add(lease.MaxDelegationAge))
}

// onLeaseUnassigned continues with a delegation when its use has no hold left.
func (n *delegations) onLeaseUnassigned(d *delegation) {
	if len(n.holds.byLease[d.use]) > 0 {
		return
	}
	d.use = ""
	d.idleSince = n.now.Boot
	switch {
	case d.state != delegated:
		n.removeDelegation(d)
		n.sets.fetchAfterHeartbeat() // after a data loss the authority can have the delegation again
	case d.closed || n.isSpent(d):
		n.returnDelegation(d)
	}
}

// updateFromSet closes the delegations that a set has recalled or ended, and finds the converted ones.
func (n *delegations) updateFromSet(v lease.SetVersion, present map[string]*SetLease, ended map[string]*Ended) {
	for _, d := range n.listWhere(func(d *delegation) bool { return d.state < converted }) {
		l := present[d.Lease]
		switch {
		case d.state == requested:
			if l != nil {
				d.version = v
			}
		case present[d.use] != nil || ended[d.use] != nil:
			n.uses.markConverted(d, v)
		case v.Before(d.version):
			continue // the set is older than the delegation
		case l == nil || l.IsRecalled() || uint64(l.Epoch) != d.Epoch:
			n.offers.suspendOffers(d.Scope, n.fromNow(pauseAfterRecall))
			n.closeDelegation(d)
		}
	}
}

// onSessionEnded must run before the holds of the session are lost, so that nothing is returned to it.
func (n *delegations) onSessionEnded() {
	for _, d := range n.byID {
		d.closed = true
		if d.state != converted {
			d.state = returned
		}
	}
	clear(n.byID)
	clear(n.byScope)
}

// maxOffers is how many scopes an offerCache remembers at least.
const maxOffers = 2 * maxDelegations

// offerCache says when a release may ask for the delegation of a scope. It forgets its older half when it
// is full, which costs those scopes one more ordinary lease.
type offerCache struct{ recent, older map[scope.Scope]offer }

type offer struct{ from, until boottime.Instant }

func (c *offerCache) isOpen(s scope.Scope, now boottime.Instant) bool {
	o := c.findOffer(s)
	return o.from <= now && now < o.until
}

func (c *offerCache) extendOffer(s scope.Scope, until boottime.Instant) {
	c.putOffer(s, offer{from: c.findOffer(s).from, until: until})
}

func (c *offerCache) suspendOffers(s scope.Scope, until boottime.Instant) {
	c.putOffer(s, offer{from: until})
}

func (c *offerCache) findOffer(s scope.Scope) offer {
	if o, ok := c.recent[s]; ok {
		return o
	}
	return c.older[s]
}

func (c *offerCache) putOffer(s scope.Scope, o offer) {
	if c.recent == nil || len(c.recent) >= maxOffers {
		c.older = c.recent
		c.recent = map[scope.Scope]offer{}
	}
	c.recent[s] = o
}
