package forecast

import (
	"slices"
	"time"
)

// trigger says what makes the authority serve the queue of a scope. A freeze or a drain rejects a job that already
// waits only then.
type trigger string

const (
	noTrigger   trigger = ""
	endOfBlock  trigger = "block"
	endOfHolder trigger = "holder"
)

// rejection is when a job without --patient is rejected.
type rejection struct {
	at         time.Time // zero with a trigger: the time is not known
	trigger    trigger
	isEstimate bool
}

func (r rejection) isBefore(other rejection) bool {
	switch {
	case other == rejection{}:
		return true
	case r.at.IsZero():
		return false
	}
	return other.at.IsZero() || r.at.Before(other.at)
}

// findRejection returns when the scope next closes in a way that ends the wait of the job, or the zero time.
func (j Job) findRejection() time.Time { return j.findFirstRejection().at }

func (j Job) findFirstRejection() (first rejection) {
	isKnownPatient := j.Waiter.NeedsPatience() // it is parked, and still waits
	if j.Waiter.Heir || isKnownPatient {
		return rejection{}
	}
	for _, o := range j.Obstacles {
		var next rejection
		switch {
		case o.Kind == Frozen || o.Kind == Drained:
			next = j.findRejectionBy(o)
		case o.rejectsJobs(): // a block has served the queue when it began, and the job still waits
			return rejection{}
		case o.Loss != nil && o.Loss.Aftermath == AftermathBlocked:
			next.at = o.Loss.DecidedAt
		}
		if next != (rejection{}) && next.isBefore(first) {
			first = next
		}
	}
	return first
}

// findRejectionBy takes a freeze or a drain. The result is zero if that has ended before it can reject the job.
func (j Job) findRejectionBy(stop Obstacle) rejection {
	if stop.isPlanned() { // the queue is due at its start
		return rejection{at: stop.From}
	}
	next := j.findNextServing()
	if !stop.Until.IsZero() && !next.at.Before(stop.Until) {
		return rejection{}
	}
	return next
}

// findNextServing returns when the authority next serves the queue, if nobody acts.
func (j Job) findNextServing() (first rejection) {
	isBlock := func(o Obstacle) bool { return o.Lease == nil && o.Reservation == nil }
	if at := slices.IndexFunc(j.Obstacles, isBlock); at >= 0 {
		return rejection{at: j.Obstacles[at].Until, trigger: endOfBlock}
	}
	for _, o := range j.Obstacles {
		var next rejection
		switch {
		case o.Lease != nil:
			next = rejection{at: o.Until, trigger: endOfHolder, isEstimate: o.isRunningJob()}
		case o.Kind == Reserved && !o.isPlanned():
			next = rejection{at: o.Until}
		default:
			continue
		}
		if next.isBefore(first) {
			first = next
		}
	}
	return first
}

// addRejectionTrigger follows the decision of the outcome, which knows only rejections with a time.
func (j *Job) addRejectionTrigger() {
	r := j.findFirstRejection()
	lacksTime := r.trigger != noTrigger && r.at.IsZero()
	if j.Outcome != Rejected && !lacksTime {
		return
	}
	j.Outcome = Rejected
	j.At = r.at
	j.IsEstimate = j.IsEstimate || r.isEstimate || lacksTime
	j.rejectedBy = r.trigger
}

func (j Job) describeRejection() []Sentence {
	const unlessPatient = ", unless it has --patient."
	when := map[trigger]string{endOfBlock: "when the block ends", endOfHolder: "when a holder's lease ends"}[j.rejectedBy]
	switch {
	case j.At.IsZero():
		return []Sentence{
			{Before: "The job is rejected " + when + " and the scope is still closed" + unlessPatient},
			{"Its wait ends at ", j.Waiter.WaitUntil, "."},
		}
	case when != "" && j.IsEstimate:
		return []Sentence{{"The job is rejected " + when + ", probably at ", j.At, unlessPatient}}
	case when != "":
		return []Sentence{{"The job is rejected " + when + " at ", j.At, unlessPatient}}
	case j.IsEstimate:
		return []Sentence{{"The job is probably rejected at ", j.At, unlessPatient}}
	}
	return []Sentence{{"The job is rejected at ", j.At, unlessPatient}}
}
