package node

import (
	"time"

	"github.com/forgeyard/concurrency/shared/boottime"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// releases gives the lease of an ended hold back. The gate closes first. Then calls and work end, then
// effects settle or stay unknown, and then the authority gets the release with that receipt (FC-103).
type releases struct{ *Node }

// begin closes the gate of a hold, which is shown as Releasing or Lost from now on. What still runs
// after settle_timeout is cut, so that no hanging call keeps a scope.
func (n *releases) begin(h *hold, shown ownership.State, why ownership.Reason, detail string) {
	n.holds.show(h, shown, why, detail)
	switch {
	case h.stage == asked:
		n.holds.finish(h)
		return
	case h.stage == open:
		h.enter(draining)
		n.work.Drain = append(n.work.Drain, h.term.Key)
	case h.stage.unopened():
		h.activity = finished // it never began
		n.claims.forget(h)
		fallthrough
	default:
		h.enter(silencing)
	}
	h.why = lease.CallerGone
	if why == ownership.ReleasedByCaller {
		h.why = h.releasedAs()
	}
	n.records.putHold(h) // a restart must not take it up again
	n.timers.set(h, cutCalls, n.after(n.cfg.SettleTimeout))
	n.silence.await(h)
	n.silence.review(h)
}

// releasedAs returns the reason of an orderly end. What an heir has inherited and never used may need a reset.
func (h *hold) releasedAs() lease.EndReason {
	if h.of.Heir && h.tenure == unused {
		return lease.CallerGone
	}
	return lease.Released
}

func (n *releases) drained(h *hold) {
	if h.stage == draining {
		h.enter(silencing)
		n.silence.review(h)
	}
}

// silent goes on with a hold under which nothing of its caller acts any more.
func (n *releases) silent(h *hold) {
	h.enter(owing)
	n.accounts.review(h.lease) // the authority may wait for it already
	switch other := n.sharing.keeper(h); {
	case h.tenure == orphaned:
		n.finish(h)
	case other != nil:
		if h.ending.HandOnTo != "" {
			h.noHeir = "another hold of the same operation keeps the scope"
		}
		h.notKept("another hold of the same operation still has the scope")
		other.ending.Succeeded = other.ending.Succeeded || h.ending.Succeeded
		n.finish(h)
	case n.session.id != "":
		n.settle(h)
	}
}

// resume goes on with the holds that ended before this process had a session.
func (n *releases) resume() {
	for _, h := range n.holds.all() {
		if h.stage == owing {
			n.settle(h)
		}
	}
}

// orphan goes on with a hold whose session has ended. It keeps its record until its work has stopped,
// so that the next process would record that work as unknown.
func (n *releases) orphan(h *hold) {
	switch h.stage {
	case draining, silencing:
		n.records.putHold(h)
	case owing, settling, returning:
		n.finish(h)
	}
}

// settle waits for outcomes until settle_timeout. Calls that were just cut get a moment to record theirs.
func (n *releases) settle(h *hold) {
	h.enter(settling)
	n.countLeft(h, max(n.timers.when(h, cutCalls), n.after(min(n.cfg.SettleTimeout, time.Second))))
}

func (n *releases) countLeft(h *hold, until boottime.Instant) {
	n.count(Count{Lease: h.lease, Until: until, purpose: toRelease, hold: h.term.Key})
}

// settled sends the release, unless the scope is reset first.
func (n *releases) settled(h *hold, q lease.Quiescence) {
	switch {
	case h.stage == settling && n.resets.needed(h):
		n.resets.begin(h)
	case h.stage == settling:
		h.enter(returning)
		fallthrough
	case h.stage == returning:
		n.send(h, q)
	}
}

func (n *releases) send(h *hold, q lease.Quiescence) {
	q.Partial = q.Partial && h.tenure != unused
	c := ReleaseCommand{LeaseRef: h.ref(), Why: h.why, Quiescence: q, Ending: h.ending}
	if h.keeps {
		c.KeepFor = h.of.KeepFor
	}
	if c.Trace == "" {
		c.Trace = h.term.Trace
	}
	switch {
	case h.reset.Result != "" && h.reset.Result != ResetInterrupted:
		n.session.command(Command{Cleaned: &CleanedCommand{ReleaseCommand: c, Failed: h.reset.Note}})
	case h.ending.NoWait:
		n.holds.touch(h)
		n.session.later(Command{Release: &c})
	default:
		n.session.command(Command{Release: &c})
	}
}

// answered takes the answer to the release of a hold, or of a stray lease.
func (n *releases) answered(c ReleaseCommand, r *Reply) {
	a, h := &r.Answer, n.holds.at(c.Lease, returning)
	if h != nil && r.Err == nil && a.Reason == lease.NoSuccessor {
		n.notHandedOn(h, c.Quiescence, a.Detail)
		return
	}
	delete(n.strays.leases, c.Lease)
	if h != nil {
		h.noteKeep(r)
		n.finish(h)
	}
	if h != nil && c.Unknown > 0 {
		n.report(Report{What: LeftUnknown, Lease: c.LeaseRef, Count: c.Unknown})
	}
	if r.Err != nil || !done(*a) {
		n.report(Report{What: ReleaseFailed, Lease: c.LeaseRef, Detail: r.problem()})
		n.strays.failed[c.Lease] = true
		n.sets.needLater() // if it has the lease, that is a stray one
		return
	}
	n.versions.answered(a)
	n.accounts.released(c.Lease, a)
}

// notHandedOn releases a scope to the next request in the queue, because its heir waits no more.
func (n *releases) notHandedOn(h *hold, q lease.Quiescence, why string) {
	h.ending.HandOnTo, h.noHeir = "", why
	if n.resets.needed(h) {
		n.resets.beginIfListed(h)
		return
	}
	n.send(h, q)
}

func (n *releases) finish(h *hold) {
	if h.noHeir != "" && h.term.State != ownership.Lost {
		h.term.Reason, h.term.Detail = ownership.NoSuccessor, h.noHeir
	}
	n.holds.finish(h)
}
