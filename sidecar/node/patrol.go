package node

import (
	"slices"
	"time"

	"github.com/forgeyard/concurrency/shared/lease"
)

// longestPatrol is the longest pause between two looks.
const longestPatrol = 10 * time.Minute

// patrol looks after ended leases of which no heartbeat tells. One that ended under a former session
// changes nothing in the set of the present one, and neither does a person who resolves its effects.
type patrol struct {
	*Node
	pause   time.Duration
	looking bool // the next set is the answer to a look
}

// soon begins anew with the shortest pause.
func (n *patrol) soon() { n.next(n.cfg.Budget.UncertainAfter) }

func (n *patrol) next(pause time.Duration) {
	n.pause, n.looking = pause, true
	n.timers.set(nil, goOnPatrol, n.after(pause))
}

// look fetches the set while there is a lease whose end may not be settled.
func (n *patrol) look() {
	if n.session.id != "" && len(n.ended()) > 0 {
		n.next(min(2*n.pause, longestPatrol))
		n.sets.need()
	}
}

// ended lists the leases that have a cover and no caller.
func (n *patrol) ended() []string {
	var out []string
	for id := range n.accounts.covers {
		if !slices.ContainsFunc(n.holds.byLease[id], func(h *hold) bool { return !h.final() }) {
			out = append(out, id)
		}
	}
	slices.Sort(out)
	return out
}

// listed asks the journal about the leases that a set does not name as owed.
func (n *patrol) listed() {
	if !n.looking {
		return
	}
	n.looking = false
	for _, id := range n.ended() {
		if _, owed := n.accounts.owed[id]; !owed {
			n.count(Count{Lease: id, purpose: toLearn})
		}
	}
}

// ask finds out what others have seen of the unknown effects of such a lease. The journal of this node
// answers their idempotency keys.
func (n *patrol) ask(id string, q lease.Quiescence) {
	if c, ok := n.accounts.covers[id]; ok && q.Unknown > 0 && n.accounts.idle(id) {
		n.accounts.busy[id] = true
		n.session.ask(Message{Learn: new(c.ref()), Until: n.after(answerTimeout)})
	}
}

func (n *patrol) learned(r *Reply) {
	ref := *r.To.Learn
	delete(n.accounts.busy, ref.Lease)
	if r.Err != nil { // the next look asks again
		n.report(Report{What: LearnFailed, Lease: ref, Detail: r.Err.Error()})
		return
	}
	for _, e := range r.Evidence {
		if o := e.Observation; o != nil && e.Effect.Lease == ref.Lease {
			n.work.Resolve = append(n.work.Resolve, lease.Resolution{Effect: e.Effect.ID, Outcome: o.Outcome, Seen: o.Seen})
		}
	}
	n.count(Count{Lease: ref.Lease, purpose: toForget})
}

// conclude forgets a lease of which everything is known.
func (n *patrol) conclude(id string, q lease.Quiescence) {
	if q.Unknown == 0 {
		n.accounts.settle(id)
	}
}
