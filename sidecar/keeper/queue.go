package keeper

import (
	"errors"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/shared/waitqueue"
	"github.com/forgeyard/concurrency/sidecar/internal/cache"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// Standing is what the authority says of a request in its queues.
type Standing struct {
	ownership.Place
	State  waitqueue.State
	Reason lease.Reason // why it has left
	Detail string
	HeldBy *lease.Summary // who has what it waits for, when that was asked
	Scopes []scope.Scope  // of the request
}

// Pauses between two looks at who goes first; each is twice the one before.
const (
	firstLook   = 5 * time.Second
	longestLook = time.Minute
)

// enqueued: the authority has the request in its queues. The grant, or why there
// will be none, comes with a set.
func (k *Keeper) enqueued(r *request, a lease.Answer) {
	if r.granted() {
		return // a set was faster than this answer
	}
	r.queued = true
	stored := cache.Waiting{Request: r.id, Scopes: r.scopes()}
	k.persist(func() error { return k.cfg.Cache.PutWaiting(stored) }, nil)
	if !r.waits() {
		k.withdraw(r)
		return
	}
	k.stepAll(r, ownership.Event{
		Kind: ownership.EvBusy, Now: k.cfg.Clock.Boot(), Successor: a.Holder, Detail: a.Detail, Place: &ownership.Place{Request: r.id},
	})
	r.waitUntil = max(r.askedAt.Add(r.Wait), 1) // it answers: what is left is the caller's own patience
	r.lookPause = firstLook
	k.look(r)
	if k.session.fetch.running || k.session.tracker.Applied != a.Version { // a set that was not asked about it may have the news
		k.startFetch()
	}
}

// queued names the requests that a fetch asks about.
func (k *Keeper) queued() []string {
	var out []string
	for _, r := range k.waiting() {
		if r.queued {
			out = append(out, r.id)
		}
	}
	return out
}

// hearAll takes what a set says of the requests that it was asked about, after
// its leases.
func (k *Keeper) hearAll(asked []string, known []Standing) {
	for _, r := range k.waiting() {
		if !r.queued || !slices.Contains(asked, r.id) {
			continue
		}
		at := slices.IndexFunc(known, func(s Standing) bool { return s.Request == r.id })
		switch {
		case at >= 0:
			k.hear(r, known[at])
		case r.granted():
			k.dequeue(r)
		default: // forgotten, with a cut of history for example
			k.askAgain(r, k.cfg.Clock.Boot())
		}
	}
}

// granted reports whether any of what was asked for has a lease.
func (r *request) granted() bool {
	return slices.ContainsFunc(r.asked, func(h *hold) bool { return h.m.Term.Lease != "" })
}

func (k *Keeper) hear(r *request, s Standing) {
	switch {
	case s.State == waitqueue.Granted && !slices.ContainsFunc(r.asked, func(h *hold) bool { return h.m.Term.Lease == "" }):
		k.dequeue(r)
	case s.State == waitqueue.Granted && r.missed: // it ended before it was claimed (FC-15)
		k.askAgain(r, k.cfg.Clock.Boot())
	case s.State == waitqueue.Granted: // after the leases of this set were read, perhaps
		r.missed = true
		k.startFetch()
	case s.State == waitqueue.Left && ofSession(s.Reason): // of a session that lives again
		k.askAgain(r, k.cfg.Clock.Boot())
	case s.State == waitqueue.Left:
		k.dequeue(r)
		k.refuse(r, reasonOf(s.Reason), string(s.Reason)+": "+s.Detail, nil)
	case s.Parked != "" && !r.Patient && !r.Heir && !opensItself(parkedFor(s)): // closed while it waited
		k.refuse(r, reasonOf(parkedFor(s)), s.Parked, nil)
	default:
		if p := r.asked[0].m.Term.Place; p != nil && p.Parked != s.Parked {
			now := *p
			now.Parked, now.ParkedFor = s.Parked, s.ParkedFor
			k.placed(r, now, nil)
		}
	}
}

// parkedFor returns the reason that a refusal would have. An authority of the version
// before has it only in the text, before the first colon.
func parkedFor(s Standing) lease.Reason {
	if s.ParkedFor != lease.NoReason {
		return s.ParkedFor
	}
	why, _, _ := strings.Cut(s.Parked, ":")
	return lease.Reason(why)
}

// opensItself reports whether a scope that is closed for this reason opens without a
// person: reservations begin and end in time, and a reset hook runs by itself.
func opensItself(why lease.Reason) bool {
	return why == lease.ScopeReserved || why == lease.ReservationNotDue || why == lease.ScopeCleaning
}

// placed tells the caller how he stands.
func (k *Keeper) placed(r *request, p ownership.Place, heldBy *lease.Summary) {
	t := r.asked[0].m.Term
	if heldBy == nil {
		heldBy = t.Successor
	}
	k.stepAll(r, ownership.Event{Kind: ownership.EvBusy, Now: k.cfg.Clock.Boot(), Successor: heldBy, Detail: t.Detail, Place: &p})
}

// away is what those wait for whom nobody answers.
const away = "the authority does not answer; it keeps the place in the queue"

// unheard tells those who wait that nobody knows how they stand, as soon as it counts as
// uncertain what others hold. The next set says how they do.
func (k *Keeper) unheard() {
	if k.cfg.Clock.Boot().Before(k.session.confirmed.Add(k.cfg.Budget.UncertainAfter)) {
		return
	}
	for _, r := range k.waiting() {
		if p := r.asked[0].m.Term.Place; r.queued && p != nil && p.Parked != away {
			now := *p
			now.Parked, now.ParkedFor = away, lease.NoReason
			k.placed(r, now, nil)
			k.session.again = true
		}
	}
}

// look asks who goes first, for the caller's information alone.
func (k *Keeper) look(r *request) {
	r.lookAt = k.cfg.Clock.Boot().Add(r.lookPause/2 + rand.N(r.lookPause))
	r.lookPause = min(2*r.lookPause, longestLook)
	s, id := k.session, r.id
	go func() {
		ctx, cancel := k.withTimeout(s.ctx, answerTimeout)
		defer cancel()
		found, err := k.link.Waiting(ctx, id)
		k.post(func() {
			var malformed *MalformedError
			switch {
			case !r.queued || r.id != id:
			case errors.As(err, &malformed): // it has no such question
				r.lookAt = 0
			case err == nil && found.State == waitqueue.Waiting:
				k.placed(r, found.Place, found.HeldBy)
			}
		})
	}()
}

// dequeue notes that a request waits in the authority's queues no more.
func (k *Keeper) dequeue(r *request) {
	if r.queued {
		r.queued = false
		k.forgetWaiting(r.id)
	}
}

func (k *Keeper) forgetWaiting(id string) {
	k.persist(func() error { return k.cfg.Cache.DeleteWaiting(id) }, nil)
}

func (r *request) scopes() []scope.Scope {
	out := make([]scope.Scope, len(r.asked))
	for i, h := range r.asked {
		out[i] = h.ask.Scope
	}
	return out
}

// withdraw ends the waiting of a request that nobody waits for any more.
func (k *Keeper) withdraw(r *request) {
	if r.queued && k.session.id != "" {
		r.queued = false
		k.cancel(cache.Waiting{Request: r.id, Scopes: r.scopes()})
	}
}

// cancelUnknown cancels what waits in the authority's queues and belongs to no request of
// this process. The process that asked for it ended before it had stored the answer.
func (k *Keeper) cancelUnknown(listed []Standing) {
	known := make(map[string]bool, len(k.holds))
	for _, h := range k.holds {
		known[h.of.id] = true
	}
	for _, s := range listed {
		if s.State == waitqueue.Waiting && !known[s.Request] && len(s.Scopes) > 0 {
			k.cancel(cache.Waiting{Request: s.Request, Scopes: s.Scopes})
		}
	}
}

// cancel takes a request out of the queues. When it was granted first its leases
// are in the next set, and go back (FC-36).
func (k *Keeper) cancel(w cache.Waiting) {
	if k.cancelling[w.Request] {
		return
	}
	k.cancelling[w.Request] = true
	s := k.session
	c := k.command(s, Command{Cancel: &CancelCommand{Request: w.Request, Scopes: w.Scopes}})
	go func() {
		a, err := k.link.Do(s.ctx, c)
		k.post(func() {
			delete(k.cancelling, w.Request)
			if err != nil || k.session.id != s.id {
				return
			}
			k.forgetWaiting(w.Request)
			if a.Code == lease.AlreadyEnded {
				k.startFetch()
			}
		})
	}()
}
