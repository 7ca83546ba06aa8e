package node

import (
	"maps"
	"slices"
	"time"

	"github.com/forgeyard/concurrency/shared/boottime"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// sets fetches the set of the session, one at a time, and makes the holds agree with it.
type sets struct {
	*Node
	message       uint64 // of the fetch in flight; 0: none
	wanted        urgency
	targetVersion lease.SetVersion // the planned fetch is needless once this is applied
}

// urgency says when a set is needed although no newer version is known.
type urgency uint8

const (
	notWanted urgency = iota
	afterBeat
	atOnce
)

// requestFetch fetches the set as soon as no other fetch is in flight.
func (n *sets) requestFetch() {
	n.wanted = atOnce
	n.scheduleFetch()
}

// fetchAfterHeartbeat fetches the set after the next successful heartbeat.
func (n *sets) fetchAfterHeartbeat() { n.wanted = max(n.wanted, afterBeat) }

// policyFetch is the state of FetchPolicy for one hold. A reload of the policies changes no set version, so the
// policy in a term can be of any age.
type policyFetch struct {
	askedAt boottime.Instant   // zero: nobody has asked
	result  lease.OnUncleanEnd // by the last set that was fetched since
}

func (n *sets) fetchPolicy(h *hold) {
	if h.policyFetch.askedAt == 0 {
		h.policyFetch.askedAt = n.now.Boot
		n.requestFetch()
	}
}

func (n *sets) fetchIfPending() {
	if n.wanted != notWanted || n.limits.hasPending() {
		n.requestFetch()
	}
}

// scheduleFetch sets the time of the next fetch. A large set costs much, and is put off for longer.
func (n *sets) scheduleFetch() {
	if !n.session.isActive() || n.message != 0 || n.timers.dueAt(nil, sendFetch) != 0 {
		return
	}
	if n.wanted == atOnce || n.versions.isBehind() {
		pause := min(time.Duration(len(n.holds.byKey))*n.cfg.FetchCost, n.cfg.Budget.Interval/4)
		if n.wanted != atOnce {
			pause = max(pause, n.cfg.FetchPause)
		}
		n.targetVersion = n.versions.latestKnown
		n.timers.set(nil, sendFetch, n.fromNow(pause.Truncate(time.Millisecond)))
	}
}

func (n *sets) sendFetch() {
	if n.wanted != atOnce && n.versions.Extends(n.targetVersion) {
		n.scheduleFetch()
		return
	}
	f := &Fetch{}
	for _, h := range n.holds.oldestFirst() {
		queued := h.request.queueState != unqueued // it may have been granted, and ended, since the last set
		hasLease := h.lease != "" && h.reliance != orphaned && !h.isFinal()
		if hasLease && (h.isGranted() || queued) {
			f.Leases = append(f.Leases, h.lease)
		}
		if h.isUse() {
			f.Leases = append(f.Leases, h.delegation.Lease)
		}
		if queued && h == h.request.holds[0] {
			f.Requests = append(f.Requests, h.request.id)
		}
	}
	slices.Sort(f.Leases)
	f.Leases = slices.Compact(f.Leases) // holds can share a lease
	n.wanted = notWanted
	n.versions.latestKnown = lease.SetVersion{}
	n.timers.set(nil, fetchTimeout, n.attemptDeadline())
	n.message = n.session.sendMessage(Message{Fetch: f, Until: n.attemptDeadline()})
}

// hasRoomFor reports whether a fetch could name r too. The authority rejects a longer one, and a node that cannot
// read its set loses all its leases.
func (n *sets) hasRoomFor(r *request) bool {
	known := len(n.holds.byLease) + len(n.requests.byID) + len(n.delegations.byID)
	return known+len(r.sent)+1 <= lease.MaxKnown
}

func (n *sets) clearFetch() {
	n.message = 0
	n.timers.cancel(nil, sendFetch, fetchTimeout)
}

func (n *sets) onSessionEnded() { n.clearFetch() }

func (n *sets) onFetchFailed(err error) {
	n.clearFetch()
	n.wanted = afterBeat
	n.addReport(Report{What: FetchFailed, Detail: err.Error()})
}

func (n *sets) handleFetchReply(r *Reply) {
	if r.To.Number != n.message { // the fetch was given up
		return
	}
	if r.Err != nil {
		n.onFetchFailed(r.Err)
		return
	}
	set := &r.Set
	if set.Refused != lease.NoReason {
		n.session.onSessionRejected(set.Refused, set.Detail)
		return
	}
	isReclaiming := n.reclaims.reclaimLeases(set)
	n.clearFetch()
	if isReclaiming { // this set would end the leases; another one is fetched after the last response
		return
	}
	n.applySet(r.To, set)
	n.scheduleFetch()
}

// applySet closes the gates of what the set has taken away, and only then counts it as applied (DESIGN 3,
// Session 7). A set that the node's own changes have overtaken may list what was released since.
func (n *sets) applySet(fetch Message, set *Set) {
	n.reconcileHolds(fetch, set)
	n.suspension.compareHistory(set)
	n.results.onGeneration(set.Version.Generation)
	n.accounts.updateOwed(set.Owed)
	n.strays.retryFailedReleases(set)
	if !set.Version.Before(n.versions.Applied) {
		for i := range set.Leases {
			n.strays.releaseIfStray(&set.Leases[i].Lease)
		}
		n.versions.markApplied(set.Version)
		n.trust.extendTrust(newConfirmation(fetch, set.Version, set.Remaining))
	}
	n.queue.updateFromSet(fetch.Fetch.Requests, set.Waiting)
}

// reconcileHolds updates each hold from what the set says about its lease.
func (n *sets) reconcileHolds(fetch Message, set *Set) {
	present := make(map[string]*SetLease, len(set.Leases))
	ended := make(map[string]*Ended, len(set.Ended))
	for i := range set.Leases {
		l := &set.Leases[i]
		if l.State == lease.Draining {
			ended[l.ID] = &Ended{Lease: l.Lease}
		} else {
			present[l.ID] = l
		}
	}
	for i := range set.Ended {
		if e := &set.Ended[i]; e.Lease.EndReason != lease.Converted { // its use goes on
			ended[e.Lease.ID] = e
		}
	}
	n.delegations.updateFromSet(set.Version, present, ended)
	all := n.holds.oldestFirst()
	for _, h := range all {
		l := present[h.listedLease()]
		if l != nil && !h.matchesEpoch(&l.Lease) {
			l = nil
			n.fetchAfterHeartbeat() // it is a stray one when this hold has ended
		}
		if h.lease == "" || h.reliance >= lapsed { // it has no lease to lose
			continue
		}
		switch {
		case ended[h.listedLease()] != nil:
			n.losses.onLeaseEnded(h, ended[h.listedLease()])
		case l != nil:
			n.onLeaseListed(h, fetch, set.Version, l)
		case h.isGranted() && !set.Version.Before(h.version):
			n.losses.onLeaseMissing(h)
		}
	}
	for _, h := range all {
		if h.stage == restored {
			h.setStage(open)
			n.holds.setState(h, ownership.Owned, ownership.NoReason, "")
		}
	}
}

func (n *sets) onLeaseListed(h *hold, fetch Message, v lease.SetVersion, l *SetLease) {
	if h.fromRestart && l.State == lease.Granted {
		n.losses.expireUnclaimedAfterRestart(h.request)
		return
	}
	h.since = l.AcquiredAt
	n.claims.recordGrant(h, &l.Lease, v, "")
	n.limits.updateFromSet(h, fetch.SentAt, l)
	n.suspension.notePolicy(h, l.OnUncleanEnd)
	if askedAt := h.policyFetch.askedAt; askedAt != 0 && !fetch.SentAt.Before(askedAt) {
		h.policyFetch.result = l.OnUncleanEnd
	}
	n.resetHooks.onLeaseListed(h, fetch.Number)
	if h.stage == claiming && l.State == lease.Live { // the set is faster than the response
		n.claims.markClaimed(h)
		if v.Before(n.versions.Applied) { // an overtaken set confirms nothing
			n.heartbeat.sendSoon()
		}
	}
}

// versions knows which version of the session's set the node has applied (DESIGN 3, Session 5).
type versions struct {
	*Node
	ownership.Tracker
	latestKnown lease.SetVersion                   // the newest that the authority has named since the last fetch was sent
	own         map[lease.SetVersion]bool          // made by commands of this node, and ahead of the applied one
	early       map[lease.SetVersion]*lease.Answer // pushed grants by their first version, until that is next
	lastFetched lease.SetVersion                   // of the last set that was applied
}

// isBehind reports whether the set has changed in a way that the node does not know.
func (n *versions) isBehind() bool { return n.Applied.Before(n.latestKnown) }

// noteVersionHint records that the set has reached v, and schedules a fetch if one is needed.
func (n *versions) noteVersionHint(v lease.SetVersion) {
	if n.Judge(v) == ownership.Ignore {
		return
	}
	if n.latestKnown.Before(v) {
		n.latestKnown = v
	}
	n.sets.scheduleFetch()
}

// applyResponseVersion handles the version in the response to a command. Only a command that has
// changed the set accounts for it. The version of any other response may stem from a lease that
// must be quiescent first, and reporting it as applied would let the authority grant that scope
// again (FC-90).
func (n *versions) applyResponseVersion(a *lease.Answer) {
	hasChangedSet := a.Code == lease.Acquired || a.Code == lease.Done
	if hasChangedSet && n.Applied.Before(a.Version) {
		for i := range uint64(1 + len(a.More)) { // each lease of a request is one change
			n.own[lease.SetVersion{Generation: a.Version.Generation, Version: a.Version.Version - i}] = true
		}
		n.applyContiguous()
	}
	n.noteVersionHint(a.Version)
}

// handlePushedGrants handles grants that the authority has pushed. Each is applied only when it directly
// follows the applied version. A set that comes before that replaces it.
func (n *versions) handlePushedGrants(e News) {
	if e.Session != n.session.id {
		return
	}
	for i := range e.Grants {
		a := &e.Grants[i]
		first := lease.SetVersion{Generation: a.Version.Generation, Version: a.Version.Version - uint64(len(a.More))}
		if n.Applied.Before(first) && a.Lease != nil {
			n.early[first] = a
		}
	}
	n.applyContiguous()
	n.noteVersionHint(e.Version)
}

// markApplied records the version of a set with which the holds agree.
func (n *versions) markApplied(v lease.SetVersion) {
	n.Tracker = n.Apply(v)
	n.lastFetched = v
	maps.DeleteFunc(n.early, func(first lease.SetVersion, _ *lease.Answer) bool { return !v.Before(first) })
	maps.DeleteFunc(n.own, func(own lease.SetVersion, _ bool) bool { return !v.Before(own) })
	n.applyContiguous()
}

// applyContiguous applies the node's own changes as far as they follow without a gap. Their responses come
// in any order.
func (n *versions) applyContiguous() {
	for {
		next := lease.SetVersion{Generation: n.Applied.Generation, Version: n.Applied.Version + 1}
		if a := n.early[next]; a != nil {
			delete(n.early, next)
			n.claims.handleAcquired(a) // which applies its versions
			continue
		}
		if !n.own[next] {
			break
		}
		delete(n.own, next)
		n.Tracker = n.Apply(next)
	}
	n.trust.applyPendingConfirmation()
}

func (n *versions) onSessionEnded() {
	n.Tracker = ownership.Tracker{}
	n.latestKnown = lease.SetVersion{}
	n.lastFetched = lease.SetVersion{}
	clear(n.early)
	clear(n.own)
}

// strays releases leases that belong to no hold: what a previous process has left, and grants that
// nobody waits for any more.
type strays struct {
	*Node
	leases map[string]lease.Lease // the leases that are being released
	failed map[string]bool        // releases that the next set may show to be owed still
}

// releaseIfStray releases a lease of the session if it is a stray one.
func (n *strays) releaseIfStray(l *lease.Lease) {
	earlier, known := n.leases[l.ID]
	if known && earlier.Epoch != l.Epoch { // granted again after a restore
		n.sets.fetchAfterHeartbeat()
	}
	if known || len(n.holds.byLease[l.ID]) > 0 || n.session.id == "" {
		return
	}
	if n.delegations.byID[l.ID] != nil { // a delegation is given back later, when no job uses it
		return
	}
	if n.former.leases[l.ID] { // its caller may still come back
		return
	}
	n.leases[l.ID] = *l
	n.requestEffectCount(Count{Lease: l.ID, purpose: toGiveBack})
}

// retryFailedReleases releases again what a set still lists, also one that the node's own changes
// have overtaken.
func (n *strays) retryFailedReleases(set *Set) {
	for i := range set.Leases {
		if l := &set.Leases[i].Lease; n.failed[l.ID] {
			n.releaseIfStray(l)
		}
	}
	clear(n.failed)
}

func (n *strays) sendRelease(id string, q lease.Quiescence) {
	l, ok := n.leases[id]
	if !ok {
		return
	}
	q.Partial = q.Partial && l.State != lease.Granted           // nothing has run under a grant that was not claimed
	q.Partial = q.Partial || n.results.hasUnrecordedFailure(id) // a clean end would open the scope
	why := lease.CallerGone
	if l.EndReason == lease.Released { // by a request that has ended cleanly
		why = l.EndReason
	}
	ending := Ending{Succeeded: n.accounts.hasSucceeded(&l)}
	n.session.sendCommand(Command{Release: &ReleaseCommand{LeaseRef: leaseToRef(&l), Why: why, Quiescence: q, Ending: ending}})
}

func (n *strays) onSessionEnded() { clear(n.leases) }
