package decide

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/shared/waitqueue"
)

// Submission asks for one or several scopes at once.
type Submission struct {
	Waiter waitqueue.Waiter
	Nonce  string        // of the session that asks
	Wait   time.Duration // 0: answer at once when it cannot be granted
	Waited time.Duration // since its job first asked; 0 unless the request is sent again
	// Patient: it also waits for a closed scope, until a person opens it.
	Patient bool
	GivesUp []GiveUp // leases of the same session; such a request does not wait
}

// submit grants the request, queues it, or returns the refusal. A new request has its
// place in the same order as those that wait already.
func (s *state) submit(f lease.Facts, r Submission) lease.Answer {
	w := r.Waiter
	v, _ := s.session(w.Session)
	if refused := f.Speaks(v, w.Session, r.Nonce); refused != nil {
		return *refused
	}
	if known, ok := s.waiter(w.ID); ok { // asked before, under another command id
		if known.State == waitqueue.Granted {
			return granted(nil) // a second grant would hide from the sidecar what has changed between the two
		}
		return s.standing(f, known)
	}
	if err := w.Validate(); err != nil {
		return lease.Answer{Code: lease.Rejected, Reason: lease.InvalidRequest, Detail: err.Error()}
	}
	w = s.asNextJob(f, w.Enqueue(f.Stamp(), s.desk.Aging))
	w.WaitUntil = w.EnqueuedAt.Add(r.Wait)
	if r.Waited > 0 {
		w.AskedAt = w.EnqueuedAt.Add(-r.Waited)
	}
	if refused := s.refuses(f, w); refused != nil {
		return *refused
	}
	a := s.arrive(f, w, r)
	if a.Code == lease.Queued {
		a.Version = v.Version(f.Generation)
	}
	return a
}

// arrive applies the mode of a new request that its scopes admit. A request that may not wait can
// still pass a waiting set.
func (s *state) arrive(f lease.Facts, w waitqueue.Waiter, r Submission) lease.Answer {
	latest := s.latest(f, w, r)
	if w = latest.Waiter; latest.Newer != nil {
		return cameLate(w, *latest.Newer)
	}
	noWait := s.refusesWait(w, r, len(latest.Replaced))
	if noWait != nil {
		if !s.mayPass(w) || w.Mode == lease.ModeCancelPrevious {
			return *noWait
		}
		r.Wait = 0
	}
	if w.Mode == lease.ModeCancelPrevious {
		if refused := s.cancelPrevious(f, w, r); refused != nil {
			return *refused
		}
	}
	a := s.grantOrQueue(f, w, r)
	switch {
	case a.Code == lease.Acquired || a.Code == lease.Queued:
		s.replaceWaiting(f, w, latest.Replaced)
	case noWait != nil:
		return *noWait
	}
	return a
}

// grantOrQueue answers a new request by the state of its scopes and their queues.
func (s *state) grantOrQueue(f lease.Facts, w waitqueue.Waiter, r Submission) lease.Answer {
	s.queues.newRequests[w.ID] = true
	if len(r.GivesUp) > 0 {
		s.queues.changed.put(w.ID, w)
		defer s.queues.changed.drop(w.ID)
		return s.replace(f, w, r.GivesUp)
	}
	w = s.enter(f, w)
	a := s.standing(f, w)
	if w.State != waitqueue.Waiting {
		s.queues.changed.drop(w.ID) // it never waited: there is nothing to remember
		return a
	}
	if r.Wait <= 0 || w.Mode == lease.ModeRejectNew || (a.Closed() && !s.waitsClosed(f, w, r)) {
		s.queues.changed.drop(w.ID)
		s.lockSetsBefore(f, w)
		if s.dirty(f, w, a) { // it opens by itself, and counts as busy
			a.Reason, a.Detail = lease.NoReason, "it is reset first: "+a.Detail
		}
		return busy(w, a)
	}
	s.admit(f, w)
	return a
}

// waitsClosed reports whether a request waits for scopes that are closed to it.
func (s *state) waitsClosed(f lease.Facts, w waitqueue.Waiter, r Submission) bool {
	return r.Patient || s.opensItself(f, w)
}

// findHeads serves the queues of w, but only when they have changed, so that many simultaneous
// requests cost no more than the same number in sequence.
func (s *state) findHeads(f lease.Facts, w waitqueue.Waiter) {
	if slices.ContainsFunc(w.Asks, func(a waitqueue.Ask) bool { _, known := s.queues.heads[s.id(a.Scope)]; return !known }) {
		s.serve(f, w.Scopes())
	}
}

// enter gives a new request its turn, after those that wait before it.
func (s *state) enter(f lease.Facts, w waitqueue.Waiter) waitqueue.Waiter {
	s.findHeads(f, w)
	heads, held := map[scope.ID]head{}, false
	for _, a := range w.Asks {
		id := s.id(a.Scope)
		heads[id] = s.queues.heads[id]
		held = held || (w.Takes(a) && heads[id].blocks(w))
	}
	s.queues.changed.put(w.ID, w)
	if held {
		s.expireOrPark(f, w)
	} else {
		s.tryGrant(f, w)
	}
	w, _ = s.waiter(w.ID)
	maps.Copy(s.queues.heads, heads) // a grant frees nothing
	return w
}

// naming adds to the refusal of a request for several scopes which of them refuses.
func naming(w waitqueue.Waiter, refuses scope.Scope, a lease.Answer) lease.Answer {
	if len(w.Asks) > 1 {
		a.Detail = refuses.String() + ": " + a.Detail
	}
	return a
}

// standing answers for a waiter as it is now.
func (s *state) standing(f lease.Facts, w waitqueue.Waiter) lease.Answer {
	known := s.queues.answers[w.ID]
	switch w.State {
	case waitqueue.Granted:
		return granted(known)
	case waitqueue.Left:
		if len(known) > 0 {
			return known[0]
		}
		return lease.Answer{Code: lease.Rejected, Reason: w.Reason, Detail: w.Detail, Site: w.Site}
	case waitqueue.Waiting:
	}
	a := lease.Answer{Detail: cmp.Or(s.behindSet(f, w), "other requests are served first"), Holder: s.keptFrom(f, w)}
	if w.Parked != "" {
		a.Detail = w.Parked
	}
	if len(known) > 0 {
		a = known[0]
	}
	a.Code = lease.Queued
	return a
}

// granted is one answer for all leases of a request.
func granted(each []lease.Answer) lease.Answer {
	if len(each) == 0 { // by an earlier transaction: the session's set has them
		return lease.Answer{Code: lease.Queued, Detail: "the request was granted in the meantime"}
	}
	return together(each)
}

// together merges the answers for the leases of one grant. Their versions follow each other.
func together(each []lease.Answer) lease.Answer {
	a := each[0]
	for _, other := range each[1:] {
		a.More, a.Receipts, a.Version = append(a.More, *other.Lease), append(a.Receipts, other.Receipt), other.Version
	}
	return a
}

// busy refuses a request that does not wait, by how it would have waited.
func busy(w waitqueue.Waiter, a lease.Answer) lease.Answer {
	switch {
	case a.Closed():
		a.Code = lease.Rejected
	case w.Mode == lease.ModeRejectNew:
		a.Code, a.Reason = lease.Rejected, lease.GroupBusy
		if a.Holder != nil {
			a.Detail = fmt.Sprintf("%s is running already", a.Holder.Holder)
		}
	default:
		a.Code = lease.Busy
	}
	return a
}

// refuses returns the refusal of a request that no release can help.
func (s *state) refuses(f lease.Facts, w waitqueue.Waiter) *lease.Answer {
	for _, a := range w.Asks {
		if refused := f.Elsewhere(a.Scope); refused != nil {
			return refused
		}
		if refused := lease.Admissible(s.policy(a.Scope), s.settled(f, a.Scope, w.Session), w.Request(a)); refused != nil {
			named := naming(w, a.Scope, *refused)
			return &named
		}
	}
	return s.ownScope(f, w)
}

// refusesWait returns the refusal of a request that wants to wait and may not. A request that
// replaces waiting ones does not make a full queue longer.
func (s *state) refusesWait(w waitqueue.Waiter, r Submission, replaces int) *lease.Answer {
	if r.Wait <= 0 {
		return nil
	}
	if replaces == 0 && w.Mode != lease.ModeCancelPrevious {
		if refused := s.full(w); refused != nil {
			return refused
		}
	}
	return s.ring(w)
}

// full refuses a request when one of its queues is at its limit.
func (s *state) full(w waitqueue.Waiter) *lease.Answer {
	if w.Continues { // the others wait for its pipeline
		return nil
	}
	for _, a := range w.Asks {
		limit := s.policy(a.Scope).QueueLimit
		if rec := s.record(a.Scope); limit > 0 && rec.Queued >= limit {
			return &lease.Answer{
				Code: lease.Rejected, Reason: lease.QueueFull, Epoch: rec.Epoch,
				Detail: fmt.Sprintf("the queue of %s is full: %d requests wait, and the limit is %d", a.Scope, rec.Queued, limit),
			}
		}
	}
	return nil
}

// cancel ends the waiting of a request, unless it was granted first (FC-36).
func (s *state) cancel(f lease.Facts, session, nonce, id string) lease.Answer {
	if v, ok := s.session(session); !ok || v.Nonce != nonce {
		return lease.Answer{Code: lease.Rejected, Reason: lease.WrongNonce, Detail: "another process of the node has resumed session " + session}
	}
	w, ok := s.waiter(id)
	switch {
	case !ok || w.Session != session:
		return lease.Answer{Code: lease.AlreadyEnded, Detail: "request " + id + " is in no queue"}
	case w.State == waitqueue.Granted:
		return lease.Answer{Code: lease.AlreadyEnded, Detail: "request " + id + " was granted already; release its leases"}
	case w.State == waitqueue.Left:
		return lease.Answer{Code: lease.AlreadyEnded, Reason: w.Reason, Detail: w.Detail}
	case !s.locked(w):
		return lease.Answer{Code: lease.Rejected, Reason: lease.InvalidRequest, Detail: fmt.Sprintf("scopes: request %s waits for %v", id, w.Scopes())}
	}
	s.noteCancelled(f, w)
	s.put(w.Leave(f.Stamp(), lease.Cancelled, "by its own sidecar"))
	return lease.Answer{Code: lease.Done}
}
