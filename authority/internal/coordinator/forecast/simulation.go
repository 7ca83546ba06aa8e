package forecast

import (
	"slices"
	"time"

	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/waitqueue"
)

// doubt says how far a simulated result can be trusted.
type doubt struct {
	isEstimate bool // it depends on how long jobs usually take
	isUnknown  bool // it depends on something without a known end
}

// request is a waiting job in a simulation.
type request struct {
	waiter   waitqueue.Waiter
	ask      waitqueue.ScopeRequest
	leavesAt time.Time // when it is rejected, or its wait ends
	// isParkedElsewhere is true if another of its scopes has parked it.
	isParkedElsewhere bool

	// The simulation sets the fields below.
	isDone bool
	doneAt time.Time // its start, or leavesAt
	doubt  doubt
}

// event is a time at which the queue is served.
type event struct {
	at    time.Time
	apply func() // nil if only a closure or a reservation begins or ends
}

// simulation goes through the ends of holders, keeps and reservations in order of time. After each, it gives the free
// units to the waiting jobs in the order of [waitqueue.ServeAt].
type simulation struct {
	now    time.Time
	slots  int
	usual  time.Duration
	events []event // by time

	closures     []closure
	reservations []Obstacle     // that no job has used
	keeps        []*lease.Lease // that have not ended

	fixed     load // keeps and silent holders, whose ends are known
	estimated load // running jobs that end after the usual time
	openEnded load // running jobs without an estimate
	everRun   load // all running jobs, also those past their estimated end

	// doubt never shrinks, because each decision depends on the earlier ones.
	doubt doubt
	// mayHavePatientJobs is true after a rejection: a job with --patient would still be in the queue.
	mayHavePatientJobs bool
}

func newSimulation(in Input, obstacles []Obstacle) *simulation {
	s := &simulation{now: in.Rules.Now, slots: in.Policy.Slots(), usual: in.Usual.Median}
	for _, o := range obstacles {
		s.addObstacle(o)
	}
	return s
}

func (s *simulation) addObstacle(o Obstacle) {
	switch {
	case o.mayEndAnyTime():
		s.addRunningJob(s.loadOfLease(o.Lease), o.Until)
	case o.Kind == Kept:
		s.keeps = append(s.keeps, o.Lease)
		s.fixed = s.fixed.plus(s.loadOfLease(o.Lease))
		s.scheduleEvent(o.Until, func() { s.endKeep(o.Lease) })
	case o.Loss != nil:
		s.addSilentHolder(o)
	case o.Kind == Reserved:
		s.reservations = append(s.reservations, o)
		s.scheduleEvent(o.From, nil)
		s.scheduleEvent(o.Until, nil)
		if o.isPlanned() && o.Reservation.Hard { // it refuses jobs some time before its start
			s.doubt.isEstimate = true
		}
	default:
		s.addClosure(closure{kind: o.Kind, from: o.From, until: o.Until})
	}
}

// addRunningJob takes the zero time for an unknown end.
func (s *simulation) addRunningJob(taken load, end time.Time) {
	s.everRun = s.everRun.plus(taken)
	if end.IsZero() {
		s.openEnded = s.openEnded.plus(taken)
		return
	}
	s.estimated = s.estimated.plus(taken)
	s.scheduleEvent(end, func() { s.estimated = s.estimated.minus(taken) })
}

func (s *simulation) addSilentHolder(o Obstacle) {
	taken := s.loadOfLease(o.Lease)
	s.fixed = s.fixed.plus(taken)
	s.scheduleEvent(o.Until, func() { s.fixed = s.fixed.minus(taken) })
	switch o.Loss.Aftermath {
	case AftermathOpen:
		return
	case AftermathTimed:
		s.addClosure(closure{kind: TimedBlock, from: o.Until, until: o.Loss.DecidedAt})
	case AftermathReset:
		s.addClosure(closure{kind: AwaitsReset, from: o.Until})
	case AftermathBlocked:
		s.addClosure(closure{kind: Blocked, from: o.Until})
	}
	s.scheduleEvent(o.Until, s.endAllKeeps) // a keep ends when its scope is blocked
}

func (s *simulation) addClosure(c closure) {
	s.closures = append(s.closures, c)
	s.scheduleEvent(c.from, nil)
	s.scheduleEvent(c.until, nil)
}

func (s *simulation) endKeep(keep *lease.Lease) {
	if at := slices.Index(s.keeps, keep); at >= 0 {
		s.keeps = slices.Delete(s.keeps, at, at+1)
		s.fixed = s.fixed.minus(s.loadOfLease(keep))
	}
}

func (s *simulation) endAllKeeps() {
	for len(s.keeps) > 0 {
		s.endKeep(s.keeps[0])
	}
}

// scheduleEvent ignores the zero time.
func (s *simulation) scheduleEvent(at time.Time, apply func()) {
	if at.IsZero() {
		return
	}
	index, _ := slices.BinarySearchFunc(s.events, at, func(e event, at time.Time) int { return e.at.Compare(at) })
	s.events = slices.Insert(s.events, index, event{at: at, apply: apply})
}

// run sets the result of each request. It takes them in queue order.
func (s *simulation) run(requests []*request) {
	var queue, beside []*request
	for _, r := range requests {
		s.scheduleEvent(r.leavesAt, func() { s.endWait(r) })
		if r.ask.Units == 0 { // it waits for nobody, and blocks nobody
			beside = append(beside, r)
		} else {
			queue = append(queue, r)
		}
	}
	for {
		s.applyDueEvents()
		beside = s.serve(beside)
		queue = s.serve(queue)
		if len(queue)+len(beside) == 0 || len(s.events) == 0 {
			return
		}
		s.now = clock.PickLater(s.now, s.events[0].at)
	}
}

func (s *simulation) applyDueEvents() {
	for len(s.events) > 0 && !s.events[0].at.After(s.now) {
		due := s.events[0]
		s.events = s.events[1:]
		if due.apply != nil {
			due.apply()
		}
	}
}

// serve starts requests until one has to wait for a holder. It returns those that still wait.
func (s *simulation) serve(queue []*request) []*request {
	var parked []*request
	for i, r := range queue {
		if r.isDone {
			continue
		}
		switch s.decideTurn(r) {
		case waitqueue.Done:
			s.start(r)
		case waitqueue.Passes:
			parked = append(parked, r)
		case waitqueue.Stays, waitqueue.Undecided:
			rest := queue[i-len(parked):]
			copy(rest, parked) // over those that are done
			return rest
		}
	}
	return parked
}

// start gives r its units. It uses up its reservation and its keep.
func (s *simulation) start(r *request) {
	s.doubt.isEstimate = s.doubt.isEstimate || s.mayHavePatientJobs
	s.recordResult(r, s.now)
	s.reservations = slices.DeleteFunc(s.reservations, r.ownsReservation)
	if keep := s.findKeepOf(r); keep != nil && !r.waiter.Options.Shared {
		s.endKeep(keep)
	}
	var end time.Time
	if s.usual > 0 {
		end = s.now.Add(s.usual)
	}
	s.addRunningJob(r.load(), end)
}

// endWait takes r out of the queue, unless it has started.
func (s *simulation) endWait(r *request) {
	if r.isDone {
		return
	}
	s.recordResult(r, r.leavesAt)
	if isRejected := r.leavesAt.Before(r.waiter.WaitUntil); isRejected {
		s.mayHavePatientJobs = true
	}
}

func (s *simulation) recordResult(r *request, at time.Time) {
	r.isDone = true
	r.doneAt = at
	r.doubt = s.doubt
}
