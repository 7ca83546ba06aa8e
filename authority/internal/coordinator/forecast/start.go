package forecast

import (
	"slices"
	"time"

	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/rules/waitqueue"
)

// startTime is what is known of the time at which a job gets its scope. If the job leaves the queue first, the times
// are when it leaves.
type startTime struct {
	doubt // of likely

	earliest time.Time // whatever other jobs do
	likely   time.Time
}

func (t startTime) isCertainlyAfter(at time.Time) bool { return !t.earliest.Before(at) }

// findAsk returns what w asks of this scope.
func (s Scope) findAsk(w waitqueue.Waiter) waitqueue.ScopeRequest {
	ask := waitqueue.ScopeRequest{Units: 1}
	if at := slices.Index(w.Scopes(), s.in.Record.Scope); at >= 0 {
		ask = w.ScopeRequests[at]
	}
	if s.in.Policy.Slots() == 0 {
		ask.Units = 0
	}
	return ask
}

func (s Scope) isParkedElsewhere(w waitqueue.Waiter) bool {
	return w.Parked != "" && w.ParkedBy != s.in.Record.Scope
}

func (s Scope) newRequest(j Job) *request {
	r := &request{waiter: j.Waiter, ask: s.findAsk(j.Waiter), leavesAt: j.Waiter.WaitUntil}
	r.isParkedElsewhere = s.isParkedElsewhere(j.Waiter)
	if rejection := j.findRejection(); !rejection.IsZero() {
		r.leavesAt = clock.PickEarlier(r.leavesAt, rejection)
	}
	return r
}

// findStarts simulates the queue. It returns an entry for each job.
func (s Scope) findStarts(jobs []Job) []startTime {
	requests := make([]*request, len(jobs))
	for i, j := range jobs {
		requests[i] = s.newRequest(j)
	}
	sim := newSimulation(s.in, s.Obstacles)
	sim.doubt.isEstimate = sim.doubt.isEstimate || s.mayUnreadJobsPass()
	sim.run(requests)

	starts := make([]startTime, len(jobs))
	for i, r := range requests {
		starts[i] = startTime{doubt: r.doubt, earliest: s.findEarliestStart(jobs[i]), likely: r.doneAt}
		if r.dependsOnMore() || jobs[i].hasBothModesAhead {
			starts[i].isUnknown = true
		}
	}
	return starts
}

// mayUnreadJobsPass reports whether a request beyond Input.Queue can start before a parked one.
func (s Scope) mayUnreadJobsPass() bool {
	canPark := func(o Obstacle) bool { return o.Reservation != nil }
	return s.in.Record.Queued > len(s.in.Queue) && slices.ContainsFunc(s.Obstacles, canPark)
}

// findEarliestStart simulates j alone, as if all that has no known end were over at once.
func (s Scope) findEarliestStart(j Job) time.Time {
	r := s.newRequest(j)
	r.isParkedElsewhere = false
	mayEndAnyTime := func(o Obstacle) bool {
		isOwnReservation := o.Kind == Reserved && r.ownsReservation(o)
		return o.mayEndAnyTime() || (o.isClaimed && !isOwnReservation)
	}
	sim := newSimulation(s.in, slices.DeleteFunc(slices.Clone(s.Obstacles), mayEndAnyTime))
	sim.closures = slices.DeleteFunc(sim.closures, func(c closure) bool { return c.kind.endsAtUnknownTime() })
	sim.run([]*request{r})
	return r.doneAt
}

// markClaimed sets Obstacle.isClaimed.
func (s Scope) markClaimed() {
	for _, w := range s.in.Queue {
		ask := s.findAsk(w)
		for i, o := range s.Obstacles {
			usesKeep := o.Kind == Kept && o.Lease.KeptFor(w.Lineage) && !w.Options.Shared
			usesReservation := o.Kind == Reserved && o.Reservation.ID == ask.Reservation
			if usesKeep || usesReservation {
				s.Obstacles[i].isClaimed = true
			}
		}
	}
}

func (s Scope) hasSharedHolder() bool {
	return slices.ContainsFunc(s.Obstacles, func(o Obstacle) bool { return o.Lease != nil && o.Lease.IsShared() })
}

// listObstaclesOf leaves out what does not apply to w, such as its own keep, or a freeze that it overrides.
func (s Scope) listObstaclesOf(w waitqueue.Waiter, isBehindOthers bool) []Obstacle {
	ask := s.findAsk(w)
	lacksUnits := ask.Units > 0 && ask.Units+s.countTakenUnits(ask) > s.in.Policy.Slots()

	var out []Obstacle
	for _, o := range s.Obstacles {
		isOwnReservation := o.Kind == Reserved && o.Reservation.ID == ask.Reservation
		applies := true
		switch {
		case isOwnReservation:
			applies = o.isPlanned() // the job waits until it begins
		case o.From.After(w.WaitUntil):
			applies = false
		case o.Kind == Frozen:
			applies = ask.Override == ""
		case o.Kind == Reserved:
			applies = lacksUnits
		case o.Loss != nil && o.Loss.Aftermath != AftermathOpen: // the loss closes the whole scope
		case o.Lease != nil:
			waitsForHolders := isBehindOthers || lacksUnits
			applies = waitsForHolders && isHolderInTheWay(o, w, isBehindOthers)
		}
		if applies {
			out = append(out, o)
		}
	}
	return out
}

func isHolderInTheWay(o Obstacle, w waitqueue.Waiter, isBehindOthers bool) bool {
	runsBeside := w.Options.Shared && o.Lease.IsShared() && !isBehindOthers
	return o.Lease.Units() > 0 && !runsBeside && !o.Lease.KeptFor(w.Lineage)
}

// countTakenUnits returns the units that are held, or reserved for others than ask.
func (s Scope) countTakenUnits(ask waitqueue.ScopeRequest) (units int) {
	for _, o := range s.Obstacles {
		switch {
		case o.Lease != nil:
			units += o.Lease.Units()
		case o.Kind == Reserved && o.Reservation.ID != ask.Reservation:
			units += o.Reservation.Units
		}
	}
	return units
}
