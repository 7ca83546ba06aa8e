package node

import (
	"slices"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/oklog/ulid/v2"

	"github.com/forgeyard/concurrency/shared/lease"
)

// maxUseTime is how long a use runs before it is converted. A longer one gains nothing from its delegation,
// and operators and the search for deadlocks have to see its holder.
const maxUseTime = time.Second

// uses grants a delegated scope to one request at a time. A use is a hold like any other, except that the
// authority knows only its delegation, until it is converted.
type uses struct{ *Node }

// isUse reports whether the lease of h is known only on this node.
func (h *hold) isUse() bool { return h.delegation != nil && h.delegation.state != converted }

// listedLease returns the id under which a set has the lease of h.
func (h *hold) listedLease() string {
	if h.isUse() {
		return h.delegation.Lease
	}
	return h.lease
}

// isEligible reports whether r asks for nothing that only the authority can decide. An option that is not
// named here makes a request ineligible.
func (n *uses) isEligible(r *request) bool {
	plain := BasicOptions{Patient: r.Patient, Lineage: r.Lineage, Confined: r.Confined, Origin: r.Origin, Trace: r.Trace}
	plain.Options.Fenced = r.Options.Fenced
	if len(r.holds) != 1 || r.BasicOptions != plain || r.asHeir {
		return false
	}
	plainAsk := ScopeRequest{Scope: r.Scope, Units: min(r.Units, 1)}
	if r.ScopeRequest != plainAsk || !r.isForWork() || n.hasResetHook(r.Scope) {
		return false
	}
	return isPrintable(r.Holder.ID) && isPrintable(r.Lineage)
}

// isPrintable reports whether name has no character that the authority might reject.
func isPrintable(name string) bool {
	return utf8.ValidString(name) && !strings.ContainsFunc(name, func(c rune) bool { return !unicode.IsPrint(c) })
}

// tryGrant reports whether r is granted under a delegation, or waits for one that is on its way. Any other
// request goes to the authority, so that there is one queue.
func (n *uses) tryGrant(r *request) bool {
	d := n.delegations.byScope[r.Scope]
	if d == nil {
		return false
	}
	isUnavailable := d.closed || d.use != "" || d.waiter != nil
	switch {
	case isUnavailable || !n.isEligible(r):
		return false
	case !n.trust.mayStartWork() || n.hasPassed(r.startedAt.Add(autoClaimWindow)) || n.useReports.isFull():
		return false
	case d.state == requested:
		d.waiter = r.holds[0]
		r.delegation = d
		return true
	case d.state != delegated:
		return false
	case n.delegations.isSpent(d):
		n.delegations.returnDelegation(d)
		return n.tryGrant(r)
	}
	n.beginUse(d, r.holds[0])
	return true
}

func (n *uses) wakeWaiter(d *delegation) {
	if h := d.waiter; h != nil && h.request.delegation == d {
		n.timers.set(h, retryAcquire, n.now.Boot)
	}
	d.waiter = nil
}

func (n *uses) beginUse(d *delegation, h *hold) {
	granted := lease.Lease{
		ID:           n.newID(),
		Scope:        d.Scope,
		Epoch:        d.next,
		Slots:        []int{0},
		Exclusive:    true,
		AcquiredAt:   n.now.Wall,
		Supersedable: d.supersedable,
	}
	d.use = granted.ID
	h.request.callerClaimed = true
	d.next++
	n.holds.assignLease(h, grant{
		lease:      granted.ID,
		options:    h.requestedOptions(),
		live:       &liveGrant{policy: lease.FreeAfter},
		delegation: d,
	})
	n.claims.recordGrant(h, &granted, d.version, "")
	n.setUseTimer(h)
}

func (n *uses) setUseTimer(h *hold) {
	if h.isUse() {
		n.timers.set(h, useTimeout, n.fromNow(maxUseTime))
	}
}

// abortOrConvert hands the use of a closed delegation to the authority: as a request if its gate has not
// opened yet, and else as a lease.
func (n *uses) abortOrConvert(d *delegation) {
	h := n.holds.byLease[d.use][0]
	switch {
	case h.stage.isUnopened():
		n.requests.retryAfter(h.request, 0)
	case h.stage < returning && h.isRenewed():
		n.sendConversion(h)
	}
}

func (n *uses) sendConversion(h *hold) {
	d := h.delegation
	u := n.describeUse(h)
	d.state = converting
	d.closed = true
	u.Origin = h.request.Origin
	u.Lineage = h.options.Lineage
	if !h.fromRestart {
		n.records.addChanges(n.accounts.startCover(h))
	}
	n.session.sendCommand(Command{Convert: &ConvertCommand{LeaseRef: d.LeaseRef, Use: u}})
}

func (n *uses) describeUse(h *hold) lease.Use {
	t := &h.term
	id, _ := ulid.Parse(t.Lease) // it was made by newID
	return lease.Use{Scope: t.Scope, Lease: t.Lease, Epoch: t.Epoch, Holder: t.Holder, Held: max(n.now.Wall.Sub(id.Timestamp()), 0)}
}

// handleConvertReply leaves a use that was not converted under its delegation. The set decides about both.
func (n *uses) handleConvertReply(r *Reply) {
	d := n.delegations.byID[r.To.Command.Convert.Lease]
	if d == nil || d.state != converting {
		return
	}
	if r.Err == nil && r.Answer.Code == lease.Claimed {
		n.markConverted(d, r.Answer.Version)
		n.sets.requestFetch()
		return
	}
	d.state = delegated
	d.unconvertible = n.holds.findInStage(d.use, returning) != nil
	n.addReport(Report{What: ConvertFailed, Lease: d.LeaseRef, Detail: r.errorText()})
	n.resumeRelease(d)
}

func (n *uses) markConverted(d *delegation, v lease.SetVersion) {
	wasConverting := d.state == converting
	d.state = converted
	d.closed = true
	for _, h := range n.holds.byLease[d.use] {
		h.version = v
	}
	if wasConverting {
		n.resumeRelease(d)
	}
}

// resumeRelease continues a release that has waited for the conversion.
func (n *uses) resumeRelease(d *delegation) {
	if h := n.holds.findInStage(d.use, returning); h != nil {
		n.releases.countUnknownEffects(h, 0)
	}
}

// releaseUse ends a use on this node, unless the authority has to record evidence or hand the scope on.
func (n *uses) releaseUse(h *hold, q lease.Quiescence) {
	d := h.delegation
	needsConversion := (q.Unknown > 0 || h.ending.HandOnTo != "") && !d.unconvertible
	if d.state != converting && !needsConversion {
		n.storeEndOfUse(h, q)
		return
	}
	if d.state != converting {
		n.sendConversion(h)
	}
	// The release waits for the response to the conversion. A caller that does not wait is told now.
	if h.ending.NoWait {
		n.holds.markChanged(h)
	}
}

// storeEndOfUse writes the record of a use that ends on this node. onEndStored continues its release.
func (n *uses) storeEndOfUse(h *hold, q lease.Quiescence) {
	h.delegation.unknown = q.Unknown
	if q.Unknown > 0 {
		n.addReport(Report{What: LeftUnknown, Lease: h.leaseRef(), Count: q.Unknown})
	}
	n.records.appendAndContinue(continuation{then: thenEndUse, lease: h.lease}, UseRecord(n.describeUse(h)))
}

// onEndStored completes the release of a use. If its end may not be on disk, the next process could
// restore it, so the authority has to know.
func (n *uses) onEndStored(id string) {
	h := n.holds.findInStage(id, returning)
	if h == nil {
		return
	}
	switch {
	case !h.isUse(): // the previous process had converted it
		n.records.addChanges(DeleteUse(id))
		n.releases.countUnknownEffects(h, 0)
	case n.records.hasFailedSince(h.delegation.grantedAt) && !h.delegation.unconvertible:
		n.records.addChanges(DeleteUse(id))
		n.sendConversion(h)
	default:
		if h.ending.HandOnTo != "" {
			h.noHandOnReason = "the authority has not taken over this use of a delegation"
		}
		n.releases.finishRelease(h)
	}
}

// onHoldFinished reports a use with the end of its last hold.
func (n *uses) onHoldFinished(h *hold) {
	if !h.isUse() || len(n.holds.byLease[h.lease]) > 1 {
		return
	}
	u := n.describeUse(h)
	if h.stage != returning || h.reliance == orphaned {
		n.records.addChanges(UseRecord(u))
	}
	n.useReports.enqueueUse(u)
	if h.delegation.closed {
		n.sets.fetchAfterHeartbeat() // a conversion without a response may have left a stray lease
	}
}

// restoreUse ties a stored hold to its delegation, which stays closed: its next epoch is unknown. Only the
// newest use can be running. No set lists an older one, so that is lost.
func (n *uses) restoreUse(h *hold, c HoldRecord, all []HoldRecord) {
	isNewerUse := func(other HoldRecord) bool { return other.Delegation == c.Delegation && other.Epoch > c.Epoch }
	if c.Delegation == "" || slices.ContainsFunc(all, isNewerUse) {
		return
	}
	if n.delegations.byID[c.Delegation] == nil {
		ref := LeaseRef{Scope: c.Scope, Lease: c.Delegation, Epoch: uint64(c.DelegationEpoch)}
		n.delegations.addDelegation(&delegation{LeaseRef: ref, state: delegated, closed: true, use: c.Lease})
	}
	h.delegation = n.delegations.byID[c.Delegation]
}

// maxUnreportedUses bounds what a node keeps for the audit log. Beyond it no use begins.
const maxUnreportedUses = 32768

// useReports sends the uses that have ended to the audit log: after each heartbeat, and whenever a report is
// full. A use stays in the cache until the authority has it, so it can be reported twice.
type useReports struct {
	*Node
	unsent   []lease.Use
	inFlight []*ReportCommand
}

func (n *useReports) isFull() bool {
	return len(n.unsent)+len(n.inFlight)*lease.MaxReportedUses >= maxUnreportedUses
}

// restoreUses loads the uses of previous processes. One that still has its hold is reported when that ends.
func (n *useReports) restoreUses(stored []UseRecord) {
	for _, u := range stored {
		if holds := n.holds.byLease[u.Lease]; len(holds) == 0 || !holds[0].isUse() {
			n.unsent = append(n.unsent, lease.Use(u))
		}
	}
}

func (n *useReports) enqueueUse(u lease.Use) {
	n.unsent = append(n.unsent, u)
	if len(n.unsent) == lease.MaxReportedUses {
		n.sendReports()
	}
}

func (n *useReports) sendReports() {
	if !n.session.isActive() {
		return
	}
	for uses := range slices.Chunk(n.unsent, lease.MaxReportedUses) {
		c := &ReportCommand{Uses: uses}
		n.inFlight = append(n.inFlight, c)
		n.session.sendCommand(Command{Report: c})
	}
	n.unsent = nil
}

func (n *useReports) handleReportReply(r *Reply) {
	uses := r.To.Command.Report.Uses
	n.inFlight = slices.DeleteFunc(n.inFlight, func(c *ReportCommand) bool { return c.Uses[0] == uses[0] })
	if r.Err != nil || r.Answer.Code != lease.Done { // retried after the next heartbeat
		n.addReport(Report{What: UsesNotReported, Detail: r.errorText()})
		n.unsent = append(n.unsent, uses...)
		return
	}
	for _, u := range uses {
		n.records.addChanges(DeleteUse(u.Lease))
	}
}

func (n *useReports) onSessionEnded() {
	for _, c := range n.inFlight {
		n.unsent = append(n.unsent, c.Uses...)
	}
	n.inFlight = nil
}
