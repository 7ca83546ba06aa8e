package node

import (
	"cmp"
	"errors"
	"time"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// longestSpread is the most that is added to the time to retry after a quota or a rate.
const longestSpread = 10 * time.Second

// declined takes an answer that neither grants a request nor queues it.
func (n *requests) declined(r *request, a *lease.Answer, err error) {
	if err == nil && recorded(a.Reason) { // the caller can ask the authority about this id
		for _, h := range r.holds {
			h.term.Place = &ownership.Place{Request: r.id}
		}
	}
	switch malformed, final := errors.AsType[*MalformedError](err); {
	case final:
		n.refuse(r, cmp.Or(malformed.Reason, ownership.Refused), malformed.Detail, nil)
	case err != nil || ofSession(a.Reason): // until the session is there again, or the wait is over
		n.again(r, shortestPace+n.jitter(longestPace))
	case a.Reason == lease.OtherSite:
		n.elsewhere(r, a.Site, a.Detail)
	case a.Code == lease.Busy && a.Limited():
		n.limited(r, a)
	case a.Code == lease.Busy && r.Wait > 0: // by an authority without queues. Jitter spreads its waiters (FC-41)
		pace := min(max(a.RetryAfter, shortestPace), longestPace)
		n.again(r, pace/2+n.jitter(pace))
		n.busy(r, a.Holder, a.Detail, nil)
	case a.Code == lease.Busy && a.Holder == nil: // others go first, for example: it is a matter of time
		n.refuse(r, ownership.WaitTimeout, "the scope is busy"+because(a.Detail), nil)
	case a.Code == lease.Busy:
		n.refuse(r, ownership.Refused, "the scope is busy"+because(a.Detail), a.Holder)
	default:
		n.refuse(r, reasonOf(a.Reason), string(a.Reason)+": "+a.Detail, a.Holder)
	}
}

// limited takes the refusal of a quota or a rate. The request is sent again after the time that the
// authority gives, or ends if its wait is over before that. The pause grows with the time that it
// has waited, so that many refused requests put little load on the authority.
func (n *requests) limited(r *request, a *lease.Answer) {
	detail, left := string(a.Reason)+": "+a.Detail, r.askedAt.Add(r.Wait).Sub(n.now.Boot)
	for _, h := range r.holds {
		h.term.RetryAt = n.after(a.RetryAfter)
	}
	if a.RetryAfter >= left {
		n.refuse(r, ownership.WaitTimeout, detail+"; retry in "+a.RetryAfter.String(), nil)
		return
	}
	spread := min(max(n.now.Boot.Sub(r.askedAt)/2, shortestPace), longestSpread)
	n.again(r, a.RetryAfter+n.jitter(min(spread, (left-a.RetryAfter)/2)))
	n.tell(r, nil, detail, nil)
}

// giveUp ends a request whose wait is over.
func (n *requests) giveUp(r *request) {
	holder := r.holds[0].term.Successor
	switch unheard := r.place == unqueued && holder == nil; {
	case r.granted() && r.Claims && !r.taken:
		n.refuse(r, ownership.WaitTimeout, "its turn came, but the waiting process stood still and did not take the scope in time", nil)
	case r.granted():
		n.refuse(r, ownership.AuthorityUnreachable, "the authority granted the scope and did not confirm the claim in time"+because(n.session.waits), nil)
	case n.session.waits != "": // not busy: a replica without its database says the same
		n.refuse(r, ownership.AuthorityUnreachable, n.session.waits, nil)
	case unheard && n.session.detail != "":
		n.refuse(r, ownership.AuthorityUnreachable, noConnection+n.session.detail, nil)
	case unheard && n.session.connected && r.holds[0].term.RetryAt != 0:
		n.refuse(r, ownership.WaitTimeout, r.holds[0].term.Detail, nil)
	case unheard:
		n.refuse(r, ownership.AuthorityUnreachable, "the authority did not answer in time; check `forgeyard sidecar status`", nil)
	case !n.session.connected:
		n.refuse(r, ownership.AuthorityUnreachable, "the authority does not answer, so the state of the scope is unknown; check `forgeyard sidecar status`", holder)
	case ofDomain(r.holds[0].term.Place):
		n.refuse(r, ownership.WaitTimeout, "the scope stayed busy for the whole wait: "+r.holds[0].term.Place.Parked, nil)
	case holder == nil: // a pause after a restore, for example
		n.refuse(r, ownership.WaitTimeout, "the scope stayed busy for the whole wait"+because(r.holds[0].term.Detail), nil)
	default:
		n.refuse(r, ownership.WaitTimeout, "the scope stayed busy for the whole wait", holder)
	}
}

// refuse ends a request without ownership. What it was granted goes back.
func (n *requests) refuse(r *request, why ownership.Reason, detail string, holder *lease.Summary) {
	n.conclude(r)
	for _, h := range r.holds {
		n.claims.giveBack(h, h.releasedAs())
		h.term.Reason, h.term.Detail, h.term.Successor = why, detail, holder
		n.holds.finish(h)
	}
}

// ofSession reports whether a refusal is of the session and not of what it asked for. A restored
// database can have the nonce of the former process.
func ofSession(why lease.Reason) bool {
	return why == lease.SessionExpired || why == lease.SessionEnded || why == lease.SessionUnknown || why == lease.WrongNonce
}

// recorded reports whether the authority keeps a record of a request that it refuses for this reason.
func recorded(why lease.Reason) bool {
	return !ofSession(why) && why != lease.ForeignTenant && why != lease.CommandTooOld && why != lease.KeyConflict && why != lease.UpgradeNeeded
}

// reasonOf says why a request is refused in the words of a hold.
func reasonOf(why lease.Reason) ownership.Reason {
	switch why {
	case lease.ScopeBlocked, lease.ScopeQuarantined:
		return ownership.Blocked
	case lease.WaitOver, lease.ReplacedByNewer, lease.Cancelled, lease.Deadlock, lease.SelfDeadlock, lease.QueueFull, lease.GroupBusy,
		lease.NotSupersedable, lease.Outdated, lease.NeverFits, lease.VersionConflict, lease.NotKept:
		return ownership.Reason(why) // the same words
	}
	return ownership.Refused
}

// because adds a reason that is not always known.
func because(why string) string {
	if why == "" {
		return ""
	}
	return ": " + why
}
