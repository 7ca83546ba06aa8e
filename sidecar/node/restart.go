package node

import (
	"cmp"
	"slices"
	"time"

	"github.com/forgeyard/concurrency/shared/boottime"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// keepCover is how long the cover of an ended lease is kept that the authority does not ask about.
const keepCover = 7 * 24 * time.Hour

const restarted = "the sidecar was restarted"

// restart takes over from the former process. Its holds are uncertain until the first set confirms
// them, and lost after a reboot. What had ended is released (DESIGN 6.9).
type restart struct {
	*Node
	left Stored
}

func (n restart) restore() {
	n.chooseNonce()
	n.session.record = n.left.Session
	n.trust.set(Trust{Deadline: n.deadline(), Doubt: ownership.Restarted, Detail: restarted})
	if n.sameBoot() {
		n.queue.former = n.left.Waiting
		n.silence.toldBefore = n.after(n.left.Session.TTL - n.cfg.Budget.Margin)
	}
	records := slices.Clone(n.left.Holds)
	slices.SortStableFunc(records, func(a, b HoldRecord) int { return a.Place - b.Place })
	together, taken := map[string]*request{}, make([]*hold, len(records))
	for i, c := range records {
		if together[c.Set] == nil || c.Set == "" {
			together[c.Set] = n.request(c)
		}
		taken[i] = n.hold(together[c.Set], c)
	}
	n.covers()
	for i, h := range taken { // all are there, so that one which ends finds those that share its lease
		if h != nil {
			n.resume(h, records[i])
		}
	}
}

// chooseNonce keeps the nonce of a process that never got to a session. The authority may have
// given it one all the same, and nothing else was said with that nonce.
func (n restart) chooseNonce() {
	n.session.nonce = n.cfg.Nonce
	if n.left.Nonce != "" && n.left.Nonce != n.left.Session.Nonce {
		n.session.nonce = n.left.Nonce
	}
	n.records.writeBefore(awaited{then: thenRegister}, Nonce(n.session.nonce))
}

func (n restart) sameBoot() bool { return n.left.Session.BootID == n.cfg.BootID }

// deadline returns the hard deadline of the former process. That can have had other settings: the
// authority counts the ttl of its session, and only its margin was checked against the lock delay.
func (n restart) deadline() boottime.Instant {
	if !n.sameBoot() { // instants of another boot mean nothing
		return n.now.Boot
	}
	former := n.left.Session
	return former.ConfirmedAt.Add(former.TTL - max(former.Margin, n.cfg.Budget.Margin))
}

// covers takes over what former processes may have to account for.
func (n restart) covers() {
	for _, c := range n.left.Covers {
		if c.Journal == JournalBefore && n.cfg.JournalBefore { // an upgrade
			c.Journal, c.At = n.cfg.Journal, n.now.Wall
			n.records.write(c)
		}
		if c.At.Before(n.now.Wall.Add(-keepCover)) && len(n.holds.byLease[c.Lease]) == 0 {
			n.records.write(DeleteCover(c.Lease))
			continue
		}
		n.accounts.covers[c.Lease] = c
		n.work.Retell = append(n.work.Retell, c.Lease)
	}
}

func (n restart) request(c HoldRecord) *request {
	r := &request{digested: c.Asked, family: cmp.Or(c.Family, c.Lease), Request: Request{
		Holder: c.Holder, Purpose: c.Purpose, CommandID: c.CommandID, UID: c.UID, Binding: c.Binding, Manner: Manner{Lineage: c.Lineage, KeepFor: c.KeepFor},
	}}
	if !n.sameBoot() {
		r.Binding.Until = 0
	}
	if c.Binding.Stream && c.Binding.Work != "" && n.sameBoot() { // they work on while the caller stands still
		r.workers = n.left.Running[c.Binding]
	}
	return r
}

// hold returns nil for a record without a key. Nobody can use its lease, which is a stray one.
func (n restart) hold(r *request, c HoldRecord) *hold {
	key, err := ownership.ParseKey(c.Key)
	if err != nil {
		n.records.write(DeleteHold(c.ID()))
		return nil
	}
	h := n.holds.add(r, Ask{Scope: c.Scope}, ownership.Term{
		Key: key, Scope: c.Scope, Holder: c.Holder, UID: c.UID, Purpose: c.Purpose, Lease: c.Lease, Epoch: c.Epoch, Confirm: c.Confirm, Settling: c.Settling, Trace: c.Trace,
		Grant: ownership.Grant{Fence: cmp.Or(ownership.Fence(c.Fence), ownership.FenceToken), Slots: ownership.Slots(c.Slots)},
		State: ownership.Uncertain, Reason: ownership.Restarted, Detail: restarted,
	})
	h.enter(restored)
	h.ending, h.keeps = Ending{Succeeded: c.Succeeded, HandOnTo: c.HandOnTo}, c.Keeps
	n.holds.assign(h, grant{lease: c.Lease, tenure: renewed, shared: c.Shares, former: true})
	n.requests.add(r)
	n.report(Report{What: HoldRestored, Term: new(n.holds.term(h))})
	return h
}

// resume releases a hold that had ended, or waits for its caller.
func (n restart) resume(h *hold, c HoldRecord) {
	_, runs := n.left.Running[c.Binding]
	dead, end := c.Binding.PID != 0 && !c.Binding.Stream && !runs, ownership.Reason(c.End)
	switch {
	case end == ownership.ReleasedByCaller:
		h.activity = finished
	case dead || !n.sameBoot():
		h.activity = stopped
	}
	switch first := h.of.holds[0]; {
	case end != ownership.NoReason:
		n.holds.cut(h)
		n.releases.begin(h, ownership.Releasing, end, c.EndDetail)
	case dead:
		n.timers.set(first, missCaller, n.now.Boot)
	case c.Binding.Stream:
		n.timers.set(first, missCaller, n.after(n.cfg.Budget.UncertainAfter))
	default:
		n.callers.detach(h.of)
	}
}
