package forecast

import (
	"slices"
	"time"

	"github.com/forgeyard/concurrency/shared/rules/waitqueue"
)

// Outcome says how the wait of a job ends.
type Outcome string

// The outcomes.
const (
	Starts   Outcome = "starts"
	TimesOut Outcome = "times-out" // its wait ends first
	Rejected Outcome = "rejected"  // the scope closes. The authority does not know whether the job has --patient
	Unknown  Outcome = "unknown"   // it depends on something without a known end
)

// Job is the forecast of a waiting job.
type Job struct {
	Waiter waitqueue.Waiter
	// Obstacles are those of its scope that it waits for, or may meet.
	Obstacles []Obstacle
	// Ahead counts the jobs that have their turn before it.
	Ahead int

	Outcome Outcome
	// At is the time of the outcome. It is zero with Unknown, and with Rejected if the job is rejected at the
	// unknown end of a holder or a block.
	At time.Time
	// IsEstimate is true if the outcome depends on how long jobs usually take.
	IsEstimate bool
	// RejectsAt is when its scope closes, if it may still wait then. It is zero otherwise.
	RejectsAt time.Time

	hasBothModesAhead bool
	isUsualKnown      bool
	rejectedBy        trigger
}

// Fails reports whether the job does not get its scope.
func (j Job) Fails() bool { return j.Outcome == TimesOut || j.Outcome == Rejected }

// IsRoutine reports whether only other jobs are in the way.
func (j Job) IsRoutine() bool { return areAllRunningJobs(j.Obstacles) }

// Job returns the forecast of a request for the scope. One that Input.Queue lacks is behind an unknown number of jobs.
func (s Scope) Job(w waitqueue.Waiter) Job {
	if at := slices.IndexFunc(s.Jobs, func(j Job) bool { return j.Waiter.ID == w.ID }); at >= 0 {
		return s.Jobs[at]
	}
	j := s.newJob(w, earlierJobs{})
	j.decideOutcome(startTime{isUnknown: true, earliest: s.findEarliestStart(j)})
	return j
}

// IsBehind reports whether a request with an earlier position in the queue has its turn before the job. A parked
// request lets a job pass that is not parked.
func (j Job) IsBehind(earlier waitqueue.Waiter) bool {
	return earlier.Parked == "" || j.Waiter.Parked != ""
}

// Combine returns the forecast of a job from those for each of its scopes: the first failure, or else the first
// one with more than other jobs in the way. It also returns the index of that one.
func Combine(parts []Job) (Job, int) {
	best := 0
	for i, part := range parts {
		if part.isMoreDecisiveThan(parts[best]) {
			best = i
		}
	}
	return parts[best], best
}

func (j Job) isMoreDecisiveThan(other Job) bool {
	switch {
	case j.Fails() != other.Fails():
		return j.Fails()
	case j.Fails():
		return j.At.Before(other.At)
	case j.IsRoutine() != other.IsRoutine():
		return other.IsRoutine()
	}
	return len(other.Obstacles)+other.Ahead == 0 && len(j.Obstacles)+j.Ahead > 0
}

// earlierJobs sums up the requests before a job that may get the scope.
type earlierJobs struct {
	count      int
	sharedTail int // the last ones, which start together with a further shared job

	hasOrdinary bool
	// hasSharedBeforeTail is true if a shared job is before an ordinary one.
	hasSharedBeforeTail bool
}

func (e *earlierJobs) add(w waitqueue.Waiter) {
	e.count++
	if w.Options.Shared {
		e.sharedTail++
		return
	}
	e.hasOrdinary = true
	e.hasSharedBeforeTail = e.hasSharedBeforeTail || e.sharedTail > 0
	e.sharedTail = 0
}

func (s Scope) forecastQueue() []Job {
	if len(s.in.Queue) == 0 {
		return nil
	}
	var all, unparked earlierJobs // see [Job.IsBehind]
	jobs := make([]Job, len(s.in.Queue))
	for i, w := range s.in.Queue {
		if w.Parked == "" {
			jobs[i] = s.newJob(w, unparked)
			unparked.add(w)
		} else {
			jobs[i] = s.newJob(w, all)
		}
		if !s.isParkedElsewhere(w) {
			all.add(w)
		}
	}
	for i, start := range s.findStarts(jobs) {
		jobs[i].decideOutcome(start)
	}
	return jobs
}

// newJob returns a Job whose outcome is not decided yet.
func (s Scope) newJob(w waitqueue.Waiter, earlier earlierJobs) Job {
	j := Job{Waiter: w, Ahead: earlier.count, Outcome: Unknown, isUsualKnown: s.in.Usual.Median > 0}
	hasShared := earlier.hasSharedBeforeTail
	if w.Options.Shared {
		j.Ahead -= earlier.sharedTail
	} else {
		hasShared = hasShared || earlier.sharedTail > 0
	}
	j.Obstacles = s.listObstaclesOf(w, j.Ahead > 0)
	// The usual time is that of the mode of the holders.
	if s.hasSharedHolder() {
		j.hasBothModesAhead = earlier.hasOrdinary
	} else {
		j.hasBothModesAhead = hasShared && len(s.in.Held) > 0
	}
	return j
}

// decideOutcome sets what comes first: the start, a rejection, or the end of the wait.
func (j *Job) decideOutcome(start startTime) {
	waitEnd := j.Waiter.WaitUntil
	rejection := j.findRejection()
	mayBeRejected := !rejection.IsZero() && rejection.Before(waitEnd)
	switch {
	case mayBeRejected && start.isCertainlyAfter(rejection):
		j.Outcome = Rejected
		j.At = rejection
	case start.isCertainlyAfter(waitEnd):
		j.Outcome = TimesOut
		j.At = waitEnd
	case start.isUnknown:
	case mayBeRejected && !start.likely.Before(rejection):
		j.Outcome = Rejected
		j.At = rejection
		j.IsEstimate = start.isEstimate
	case !start.likely.Before(waitEnd):
		j.Outcome = TimesOut
		j.At = waitEnd
		j.IsEstimate = start.isEstimate
	default:
		j.Outcome = Starts
		j.At = start.likely
		j.IsEstimate = start.isEstimate
	}
	if mayBeRejected && (j.Outcome == Unknown || j.Outcome == Rejected) {
		j.RejectsAt = rejection
	}
	j.addRejectionTrigger()
}
