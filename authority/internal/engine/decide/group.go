package decide

import (
	"fmt"
	"slices"
	"strings"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/shared/waitqueue"
)

// cancelPrevious replaces the other requests of the group: waiting ones leave the queue,
// and running ones are asked to stop. If one of them cannot be replaced, the request is
// refused and nothing changes (FC-32). The same is true of a request that could not run
// itself. While the group is closed to the request, running ones continue.
func (s *state) cancelPrevious(f lease.Facts, w waitqueue.Waiter, r Submission) *lease.Answer {
	if r.Wait <= 0 {
		return &lease.Answer{Code: lease.Rejected, Reason: lease.InvalidRequest, Detail: "wait 0: mode cancel-previous needs a wait, because the former holder must stop first"}
	}
	refusal, _, _ := s.admits(f, w)
	switch {
	case refusal.Closed() && !s.waitsClosed(f, w, r):
		return nil // it is refused as any other
	case refusal.Code == lease.Rejected && !refusal.Closed():
		return &refusal
	}
	waiting, refused := s.replaceable(f, w)
	if refused != nil {
		return refused
	}
	by := fmt.Sprintf("%s %s", w.Holder.Kind, w.Holder.ID) // as lease.HolderOf reads it, and programs of the version before
	s.replaceWaiting(f, w, waiting)
	if refusal.Closed() {
		return nil
	}
	for _, a := range w.Asks {
		for _, l := range slices.Clone(s.leasesOf(s.id(a.Scope))) {
			if l.Units() == 0 {
				continue
			}
			at := Action{Scope: a.Scope}
			c := s.caseOf(at)
			ch := f.Supersede(s.policy(a.Scope), c, l, by)
			s.apply(at, ch, c.Apply(ch))
		}
	}
	return nil
}

// replaceable lists the requests that wait for the scopes of w, or returns the refusal
// when one of the group cannot be replaced.
func (s *state) replaceable(f lease.Facts, w waitqueue.Waiter) ([]waitqueue.Waiter, *lease.Answer) {
	waiting := s.waitingFor(w.Scopes())
	for _, other := range waiting {
		if !s.locked(other) { // it waits for other scopes too, and has to leave their queues
			s.wider = append(s.wider, other.Scopes()...)
		}
		if !other.Supersedable {
			return nil, &lease.Answer{
				Code: lease.Rejected, Reason: lease.NotSupersedable,
				Detail: fmt.Sprintf("%s is waiting and cannot be replaced; use --mode queue to wait behind it", other.Holder),
			}
		}
		if outdatedBy(w, other.Ordinal) {
			return nil, notNewer(w, other.Holder, other.Ordinal, "waiting")
		}
	}
	if len(s.wider) > 0 {
		return nil, &lease.Answer{Code: lease.Busy} // for nobody: all of it runs again
	}
	for _, a := range w.Asks {
		for _, l := range s.leasesOf(s.id(a.Scope)) {
			switch {
			case l.State == lease.Draining, l.Units() == 0: // it goes, or is in nobody's way
			case !l.Supersedable:
				return nil, s.mustNotStop(f, l)
			case outdatedBy(w, l.Ordinal):
				return nil, notNewer(w, l.Holder, l.Ordinal, "running")
			}
		}
	}
	return waiting, nil
}

// outdatedBy reports whether w is older than work with this ordinal. A rollback goes back on purpose.
func outdatedBy(w waitqueue.Waiter, ordinal uint64) bool {
	return w.Ordinal != 0 && w.Ordinal < ordinal && !w.Rollback
}

// notNewer refuses a request that came late: by its ordinal it is the older one.
func notNewer(w waitqueue.Waiter, other lease.Holder, ordinal uint64, does string) *lease.Answer {
	return &lease.Answer{
		Code: lease.Rejected, Reason: lease.Outdated,
		Detail: fmt.Sprintf("ordinal %d: %s with the higher ordinal %d is %s already", w.Ordinal, other, ordinal, does),
	}
}

func (s *state) mustNotStop(f lease.Facts, l lease.Lease) *lease.Answer {
	v, _ := s.session(l.Session)
	return &lease.Answer{
		Code: lease.Rejected, Reason: lease.NotSupersedable, Epoch: l.Epoch, Holder: f.Summarize(l, v),
		Detail: fmt.Sprintf("%s is running and cannot be replaced; use --mode queue to wait for it", l.Holder),
	}
}

// ownScope refuses a request for what its own operation holds elsewhere: it
// would wait for itself (FC-33).
func (s *state) ownScope(f lease.Facts, w waitqueue.Waiter) *lease.Answer {
	if w.Lineage == "" || w.Heir {
		return nil
	}
	for _, a := range w.Asks {
		for _, l := range s.leasesOf(s.id(a.Scope)) {
			if lease.PartOf(w.Lineage, l.Lineage) && l.Units() > 0 && !l.IsKeep() {
				v, _ := s.session(l.Session)
				return &lease.Answer{
					Code: lease.Rejected, Reason: lease.SelfDeadlock, Epoch: l.Epoch, Holder: f.Summarize(l, v),
					Detail: fmt.Sprintf("%s would wait for its own operation %s: %s holds %s", w.Holder, l.Lineage, l.Holder, a.Scope),
				}
			}
		}
	}
	return nil
}

// ring refuses a wait that could only end when the waiter itself goes on
// (DESIGN 3, Request 5; FC-107).
func (s *state) ring(w waitqueue.Waiter) *lease.Answer {
	if w.Lineage == "" { // no operation links it to what it may hold
		return nil
	}
	kin, waiting := s.kin(), append(s.ringWaiters(), w)
	if _, inherits := s.heir(w); inherits != "" || !waitedFor(w, waiting, kin) {
		return nil
	}
	ring := waitqueue.Ring(waiting, kin, func(sc scope.Scope) int { return s.policy(sc).Slots() }, w.Party())
	if ring == nil {
		return nil
	}
	return &lease.Answer{
		Code: lease.Rejected, Reason: lease.Deadlock,
		Detail: "each of these would wait for the next: " + strings.Join(append(ring, ring[0]), " -> "),
	}
}

// waitedFor reports whether anybody wants what the operation of w holds: without
// that w closes no ring. Looking for one takes longer.
func waitedFor(w waitqueue.Waiter, waiting []waitqueue.Waiter, kin []lease.Lease) bool {
	holds := map[scope.Scope]bool{}
	for _, l := range kin {
		if lease.PartOf(w.Lineage, l.Lineage) && l.Units() > 0 {
			holds[l.Scope] = true
		}
	}
	return len(holds) > 0 && slices.ContainsFunc(waiting, func(other waitqueue.Waiter) bool {
		return slices.ContainsFunc(other.Asks, func(a waitqueue.Ask) bool { return holds[a.Scope] })
	})
}

// ringWaiters are those who could be part of a ring, as the commands so far
// have left them.
func (s *state) ringWaiters() []waitqueue.Waiter {
	var out []waitqueue.Waiter
	seen := map[string]bool{}
	add := func(w waitqueue.Waiter) {
		now, ok := s.waiter(w.ID)
		if !ok {
			now = w
		}
		if !seen[w.ID] && now.State == waitqueue.Waiting && !s.queues.newRequests[w.ID] {
			seen[w.ID] = true
			out = append(out, now)
		}
	}
	for _, w := range s.loaded.Ring {
		add(w)
	}
	for _, w := range s.queues.changed.all() {
		add(w)
	}
	return out
}

// kin are the leases of operations that may hold more than one.
func (s *state) kin() []lease.Lease {
	var out []lease.Lease
	for _, l := range s.loaded.Kin {
		if _, changed := s.leases.rows[l.ID]; !changed {
			out = append(out, l)
		}
	}
	for _, l := range s.leases.all() {
		if l.State != lease.Ended && l.Lineage != "" {
			out = append(out, l)
		}
	}
	return out
}
