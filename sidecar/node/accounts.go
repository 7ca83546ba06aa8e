package node

import (
	"maps"
	"slices"
	"time"

	"github.com/forgeyard/concurrency/shared/lease"
)

// accounts reports to the authority which effects were left by leases that ended without a release.
// It reports only what the journal provably knows, and only when nothing acts under the lease any
// more (I6).
type accounts struct {
	*Node
	covers    map[string]Cover       // by lease: what this node may have to account for
	owed      map[string]lease.Lease // from the last set: ended leases for which the authority expects an account
	uncovered int                    // owed leases that the journal does not cover
	inFlight  map[string]bool        // a message about the lease is in flight

	// This process knows that these leases have left nothing, although they have no cover. A data loss can
	// make the authority ask about them.
	released recentLeases // released cleanly
	unopened recentLeases // asked for, and given up before their gates opened
}

// startCover records that this journal covers a grant. It must precede the first effect.
func (n *accounts) startCover(h *hold) Cover {
	c := Cover{Lease: h.lease, Scope: h.term.Scope, Epoch: h.term.Epoch, Journal: n.cfg.Journal, At: n.now.Wall}
	c.SetGeneration = n.versions.Applied.Generation
	c.Bypass = n.proofs.chooseBypass(h)
	if c.Bypass != BypassUnknown {
		c.BootID = n.cfg.BootID
	}
	n.covers[c.Lease] = c
	return c
}

// coverUnopened notes that nothing has run under a lease, and nothing will.
func (n *accounts) coverUnopened(id string) {
	if _, owed := n.owed[id]; owed && !n.isCovered(id) {
		n.sets.requestFetch() // the last set has counted it as uncovered
	}
	n.unopened.addLease(id)
}

// hasSucceeded reports whether the holder of this grant has succeeded.
func (n *accounts) hasSucceeded(l *lease.Lease) bool {
	c := n.covers[l.ID]
	succeededByCover := c.Succeeded && c.Epoch == l.Epoch
	return n.results.hasSucceeded(l) || succeededByCover
}

// isCovered reports whether the journal knows every effect of a lease.
func (n *accounts) isCovered(id string) bool {
	c, ok := n.covers[id]
	inThisJournal := ok && c.Journal == n.cfg.Journal
	return inThisJournal || n.released.has[id] || n.unopened.has[id]
}

// areAllCovered reports whether the journal knows every effect of the leases that may be unsettled.
func (n *accounts) areAllCovered() bool {
	for id := range n.covers {
		if !n.isCovered(id) {
			return false
		}
	}
	return !n.hasLostCache()
}

// hasLostCache reports whether a damaged cache was replaced so recently that its covers would still count.
// Only the cache knows of a command while it runs.
func (n *accounts) hasLostCache() bool {
	return !n.cfg.CacheLostAt.IsZero() && n.now.Wall.Sub(n.cfg.CacheLostAt) < coverRetention
}

// isLeaseIdle reports whether nothing acts under a lease, and the authority can be asked about it.
func (n *accounts) isLeaseIdle(id string) bool {
	if n.session.id == "" || n.inFlight[id] {
		return false
	}
	return !n.mayActUnder(id)
}

// mayActUnder reports whether a caller or a reset hook may still act under a lease.
func (n *accounts) mayActUnder(id string) bool {
	mayAct := func(h *hold) bool { return !h.stage.isQuiescent() }
	return slices.ContainsFunc(n.holds.byLease[id], mayAct)
}

// updateOwed replaces the owed leases with those that a set lists.
func (n *accounts) updateOwed(owed []lease.Lease) {
	clear(n.owed)
	n.uncovered = 0
	for _, l := range owed {
		n.owed[l.ID] = l
		if n.isCovered(l.ID) {
			continue
		}
		n.uncovered++
		if !l.Accounted {
			n.addReport(Report{What: NotCovered, Lease: leaseToRef(&l)})
		}
	}
	n.countAllOwedEffects()
	n.endedLeases.onSetFetched()
}

func (n *accounts) countAllOwedEffects() {
	if len(n.owed) == 0 {
		return
	}
	for _, id := range slices.Sorted(maps.Keys(n.owed)) {
		n.countOwedEffects(id)
	}
}

// countOwedEffects queries the journal about an owed lease, in order to account for it.
func (n *accounts) countOwedEffects(id string) {
	if _, owed := n.owed[id]; owed && n.isCovered(id) && n.isLeaseIdle(id) {
		n.requestEffectCount(Count{Lease: id, purpose: toAccount})
	}
}

// sendAccount sends the account of a lease, unless the authority has the same count already. An account
// can reopen the scope, so the result of the lease goes first.
func (n *accounts) sendAccount(id string, q lease.Quiescence) {
	if n.results.unrecorded[id] {
		return
	}
	l, owed := n.owed[id]
	if !owed || !n.isLeaseIdle(id) {
		return
	}
	if l.Accounted && l.Unknown == q.Unknown {
		return
	}
	q.Interrupted = q.Interrupted && !q.SentNoWrite // the message has no field for the latter
	n.inFlight[id] = true
	n.session.sendCommand(Command{Account: &AccountCommand{LeaseRef: leaseToRef(&l), Quiescence: q}})
}

func (n *accounts) handleAccountReply(r *Reply) {
	c := r.To.Command.Account
	delete(n.inFlight, c.Lease)
	report := Report{Lease: c.LeaseRef, Count: c.Unknown, Detail: r.Answer.Detail}
	awaitsTime := r.Answer.Lease != nil && r.Answer.Lease.IsOnlyInterrupted()
	switch {
	case r.Err != nil:
		report.What, report.Detail = AccountFailed, r.errorText()
	case r.Answer.Code == lease.Done && c.Unknown > 0:
		report.What = AccountUnknown
		n.markAccounted(c)
	case r.Answer.Code == lease.Done && awaitsTime: // a data loss can make the authority ask again
		n.markAccounted(c)
		return
	case isDoneOrEnded(r.Answer):
		report.What = AccountSettled
		n.forgetLease(c.Lease)
	default: // retried after the next heartbeat
		report.What, report.Detail = AccountRefused, r.errorText()
	}
	n.addReport(report)
}

func (n *accounts) markAccounted(c *AccountCommand) {
	if l, ok := n.owed[c.Lease]; ok {
		l.Accounted, l.Unknown = true, c.Unknown
		n.owed[c.Lease] = l
	}
}

// onLeaseReleased handles the response to a release. A release does not settle a lease that had
// ended before.
func (n *accounts) onLeaseReleased(id string, a *lease.Answer) {
	if _, known := n.covers[id]; !known {
		return
	}
	isSettled := a.Code == lease.Done && a.Lease != nil && !a.Lease.Unsettled
	if !isSettled {
		n.sets.requestFetch() // the set says whether an account is expected
		n.endedLeases.restartPolling()
		return
	}
	if n.isCovered(id) {
		n.released.addLease(id)
	}
	n.forgetLease(id)
}

// forgetLease deletes the cover of a lease for which nothing is owed any more.
func (n *accounts) forgetLease(id string) {
	if _, owed := n.owed[id]; owed && !n.isCovered(id) {
		n.uncovered = max(n.uncovered-1, 0)
	}
	delete(n.covers, id)
	delete(n.owed, id)
	n.records.addChanges(DeleteCover(id))
}

func (n *accounts) forgetLeases(ids []string) {
	for _, id := range ids {
		n.forgetLease(id)
	}
}

func (n *accounts) onSessionEnded() { clear(n.inFlight) }

const maxPollInterval = 10 * time.Minute

// endedLeases polls for changes to ended leases that no heartbeat reports. A lease that ended under
// a previous session does not change the set of the current one, and neither does an operator who
// resolves its effects.
type endedLeases struct {
	*Node
	interval time.Duration
	polling  bool // the next set is the response to a poll
}

// restartPolling resets the backoff to the shortest interval.
func (n *endedLeases) restartPolling() { n.schedulePoll(n.cfg.Budget.UncertainAfter) }

func (n *endedLeases) schedulePoll(pause time.Duration) {
	n.interval = pause
	n.polling = true
	n.timers.set(nil, pollEndedLeases, n.fromNow(pause))
}

// poll fetches the set while there is a lease whose end may not be settled.
func (n *endedLeases) poll() {
	if n.session.id != "" && len(n.listIDs()) > 0 {
		n.schedulePoll(min(2*n.interval, maxPollInterval))
		n.sets.requestFetch()
	}
}

// listIDs lists the leases that have a cover and no caller.
func (n *endedLeases) listIDs() []string {
	hasCaller := func(h *hold) bool { return !h.isFinal() }
	var out []string
	for id := range n.accounts.covers {
		if !slices.ContainsFunc(n.holds.byLease[id], hasCaller) {
			out = append(out, id)
		}
	}
	slices.Sort(out)
	return out
}

// onSetFetched queries the journal about the ended leases that a polled set does not list as owed.
func (n *endedLeases) onSetFetched() {
	if !n.polling {
		return
	}
	n.polling = false
	for _, id := range n.listIDs() {
		if _, owed := n.accounts.owed[id]; !owed {
			n.requestEffectCount(Count{Lease: id, purpose: toLearn})
		}
	}
}

// requestEvidence asks the authority what others have observed of the unknown effects of an ended
// lease. This node's journal needs that to respond to their idempotency keys.
func (n *endedLeases) requestEvidence(id string, q lease.Quiescence) {
	c, ok := n.accounts.covers[id]
	if ok && q.Unknown > 0 && n.accounts.isLeaseIdle(id) {
		n.accounts.inFlight[id] = true
		n.session.sendMessage(Message{Learn: new(c.leaseRef()), Until: n.fromNow(responseTimeout)})
	}
}

func (n *endedLeases) handleEvidenceReply(r *Reply) {
	ref := *r.To.Learn
	delete(n.accounts.inFlight, ref.Lease)
	if r.Err != nil { // the next poll retries
		n.addReport(Report{What: LearnFailed, Lease: ref, Detail: r.Err.Error()})
		return
	}
	for _, e := range r.Evidence {
		if o := e.Observation; o != nil && e.Effect.Lease == ref.Lease {
			n.work.Resolve = append(n.work.Resolve, lease.Resolution{Effect: e.Effect.ID, Outcome: o.Outcome, Seen: o.Seen})
		}
	}
	n.requestEffectCount(Count{Lease: ref.Lease, purpose: toForget})
}

func (n *endedLeases) forgetIfResolved(id string, q lease.Quiescence) {
	if q.Unknown == 0 {
		n.accounts.forgetLease(id)
	}
}

const maxRecentLeases = 4096

// recentLeases is a set of lease ids that drops the oldest when it is full.
type recentLeases struct {
	has   map[string]bool
	order []string
}

func (r *recentLeases) addLease(id string) {
	if r.has[id] {
		return
	}
	if r.has == nil {
		r.has = map[string]bool{}
	}
	if len(r.order) == maxRecentLeases {
		delete(r.has, r.order[0])
		r.order = r.order[1:]
	}
	r.has[id] = true
	r.order = append(r.order, id)
}
