package node

import (
	"slices"
	"time"

	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// probePause is the time between two looks at processes whose end is waited for.
const probePause = 250 * time.Millisecond

// callers does what the caller of a hold asks for, and notices when it is gone (DESIGN 6.9).
type callers struct{ *Node }

func (n *callers) attach(named *hold, e Attach) {
	r := named.of
	// The loss of a hold may be reported as applied already, so nobody would wait for new work (FC-90).
	tooLate := e.Binding.Work != "" && e.Binding.Work != r.Binding.Work && n.holds.notice(named).Lost()
	tooLate = tooLate || e.Binding.Detach > 0 && slices.ContainsFunc(r.holds, func(h *hold) bool { return !h.stage.held() })
	if r.UID != e.UID || named.term.State == ownership.Releasing || tooLate {
		n.work.Answer.Err = ErrNoHold
		return
	}
	n.timers.cancel(r.holds[0], missCaller, missCallerAgain)
	r.Binding = e.Binding
	for _, h := range r.holds {
		if h.stage >= storing && h.stage <= silencing {
			n.records.putHold(h)
			n.work.Write.Sync = true // its work waits for this
			n.silence.review(h)
		}
	}
	n.detach(r)
}

// settle closes the gate for good, over a restart too, and keeps the lease.
func (n *callers) settle(named *hold) {
	n.work.Answer.Err = ErrNoHold
	for _, h := range named.named() {
		if h.stage.held() {
			h.term.Settling, n.work.Answer.Err = true, nil
			n.holds.touch(h)
			n.records.putHold(h)
		}
	}
}

func (n *callers) release(named *hold, e Ending) {
	for _, h := range named.named() {
		if repeat := h.activity == finished && e == (Ending{}); h.stage <= silencing && !repeat {
			h.activity, h.ending = finished, e
			h.keeps = h.of.KeepFor > 0 && e.Succeeded && e.HandOnTo == ""
		}
		e.HandOnTo = "" // that is meant for the first scope
		n.leave(h, ownership.ReleasedByCaller)
	}
}

// abandon cuts at once what is in flight (FC-12).
func (n *callers) abandon(named *hold) {
	for _, h := range named.named() {
		// A caller leaves the stream of a lost hold before it has ended its work.
		if h.term.State != ownership.Lost || !h.of.Binding.Stream {
			n.silence.note(h)
		}
		n.leave(h, ownership.CallerGone)
	}
}

// leave ends a hold for its caller.
func (n *callers) leave(h *hold, why ownership.Reason) {
	if h.stage == gone {
		return
	}
	if why == ownership.CallerGone {
		n.holds.cut(h)
	}
	h.left = true
	switch {
	case h.stage == remembered:
		n.holds.remove(h)
	case h.stage.closed():
		n.silence.review(h)
	default:
		n.requests.conclude(h.of)
		n.releases.begin(h, ownership.Releasing, why, "")
	}
}

// detach ends a request that is bound to a time when that time is over.
func (n *callers) detach(r *request) {
	if r.Binding.Detach <= 0 {
		return
	}
	if r.Binding.Until == 0 {
		r.Binding.Until = n.after(r.Binding.Detach)
		for _, h := range r.holds {
			if h.stage.held() {
				n.records.putHold(h)
			}
		}
	}
	n.timers.set(r.holds[0], missCaller, r.Binding.Until)
}

// missing counts a caller as dead whose time is over, or that did not come back after a restart. If it
// only stands still, its command works on, and its holds last as long.
func (n *callers) missing(r *request) {
	if len(r.workers) > 0 {
		n.probe(r)
		n.timers.set(r.holds[0], missCallerAgain, n.after(probePause))
		return
	}
	for _, h := range r.holds {
		h.activity = max(h.activity, stopped)
		if h.term.State == ownership.Lost { // its key still tells why
			n.silence.review(h)
		} else {
			n.leave(h, ownership.CallerGone)
		}
	}
}

func (n *callers) probe(r *request) {
	n.work.Probe = append(n.work.Probe, Probe{Hold: r.holds[0].term.Key, Processes: r.workers})
}

// exited goes on with what has waited for the workers of a request.
func (n *callers) exited(first ownership.Key) {
	r := n.requests.byKey[first]
	if r == nil {
		return
	}
	r.workers = nil
	if n.timers.when(r.holds[0], missCallerAgain) != 0 {
		n.timers.set(r.holds[0], missCallerAgain, n.now.Boot)
	}
	for _, h := range r.holds {
		n.silence.review(h)
	}
}
