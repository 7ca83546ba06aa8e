package forecast

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/forgeyard/concurrency/authority/internal/coordinator"
	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/text/timetext"
)

// maxDescribed is how many obstacles of one kind get a sentence.
const maxDescribed = 3

// Sentence is a text with at most one time, which each view writes in its own format.
type Sentence struct {
	Before string
	At     time.Time // zero: there is none
	After  string
}

// String writes the time in UTC.
func (s Sentence) String() string {
	if s.At.IsZero() {
		return s.Before + s.After
	}
	return s.Before + timetext.Format(s.At.UTC()) + s.After
}

// Strings returns each sentence as text.
func Strings(sentences []Sentence) []string {
	var out []string
	for _, s := range sentences {
		out = append(out, s.String())
	}
	return out
}

// Describe says what is in the way beside running jobs, and when each obstacle ends.
func (s Scope) Describe() []Sentence { return describeObstacles(s.Obstacles) }

// WithoutDistantPlans leaves out the planned obstacles that begin after the scope has opened and all waits have ended.
func (s Scope) WithoutDistantPlans() Scope {
	horizon := s.OpensAt()
	for _, j := range s.Jobs {
		horizon = clock.PickLater(horizon, j.Waiter.WaitUntil)
	}
	s.Obstacles = slices.DeleteFunc(slices.Clone(s.Obstacles), func(o Obstacle) bool { return o.From.After(horizon) })
	return s
}

// DescribeObstacles says what is in the way of the job beside other jobs.
func (j Job) DescribeObstacles() []Sentence { return describeObstacles(j.Obstacles) }

// Describe returns DescribeObstacles and DescribeOutcome.
func (j Job) Describe() []Sentence { return append(j.DescribeObstacles(), j.DescribeOutcome()...) }

func describeObstacles(obstacles []Obstacle) []Sentence {
	var out []Sentence
	counts := map[Kind]int{}
	unnamed := 0
	for _, o := range obstacles {
		counts[o.Kind]++
		switch {
		case o.isRunningJob():
		case counts[o.Kind] > maxDescribed:
			unnamed++
		default:
			out = append(out, o.describe()...)
		}
	}
	if counts[Kept] > 0 && counts[Shared] > 0 {
		out = append(out, Sentence{Before: "Its shared jobs can run for longer."})
	}
	if unnamed > 0 {
		out = append(out, Sentence{Before: fmt.Sprintf("More of these: %d.", unnamed)})
	}
	return out
}

func (o Obstacle) describe() []Sentence {
	switch o.Kind {
	case Quarantined:
		return []Sentence{{Before: "The scope is quarantined until an administrator has repaired it."}}
	case Blocked:
		return []Sentence{{Before: "The scope is blocked until an operator has checked it."}}
	case TimedBlock:
		return []Sentence{{"The scope is blocked, and the block ends by itself at ", o.Until, "."}}
	case AwaitsReset:
		return []Sentence{{Before: "The scope is blocked until it has been reset."}}
	case AwaitsReport:
		return []Sentence{{Before: "The scope is blocked, and waits for the reports of the nodes."}}
	case AwaitsSite:
		return []Sentence{{Before: "This site does not grant the scope for now."}}
	case Frozen, Drained, Reserved:
		return o.describeReservation()
	case Kept:
		return []Sentence{{"The scope is kept for the next job of " + o.Lease.Holder.ID + ". If none comes, the keep ends at ", o.Until, "."}}
	case Silent:
		return o.Loss.Describe()
	case Draining:
		return cmp.Or(o.Loss, o.unconfirmedLoss).Describe()
	case Held, Shared:
	}
	return nil
}

func (o Obstacle) describeReservation() []Sentence {
	r := o.Reservation
	owner := coordinator.ActorName(r.Owner)
	state := string(o.Kind) + " by " + owner
	if o.Kind == Reserved {
		state = "reserved for " + owner
	}
	planned := Sentence{"The scope will be " + state + " from ", r.StartsAt, "."}
	switch {
	case o.isPlanned() && r.ExpiresAt.IsZero():
		return []Sentence{planned}
	case o.isPlanned():
		return []Sentence{planned, {"The " + o.nameReservation() + " ends at ", r.ExpiresAt, "."}}
	case o.Until.IsZero():
		return []Sentence{{Before: "The scope is " + state + " until an operator lifts the " + o.nameReservation() + "."}}
	}
	return []Sentence{{"The scope is " + state + " until ", o.Until, "."}}
}

func (o Obstacle) nameReservation() string {
	if o.Kind == Reserved {
		return "reservation"
	}
	return string(o.Reservation.Kind)
}

// Describe says when the holder loses its lease, and what then becomes of the scope.
func (l Loss) Describe() []Sentence {
	lost := Sentence{l.describeCause(), l.EndsAt, "."}
	switch l.Aftermath {
	case AftermathOpen:
		if l.earliestEnd.Before(l.EndsAt) {
			return []Sentence{lost, {Before: "The scope is not blocked by that, and a new request can end the lease sooner."}}
		}
		return []Sentence{lost, {Before: "The scope is not blocked by that."}}
	case AftermathReset:
		return []Sentence{lost, {Before: "The scope is then blocked until it has been reset."}}
	case AftermathTimed:
		return []Sentence{lost, {"The scope is then blocked, and the block ends by itself at ", l.DecidedAt, "."}}
	case AftermathBlocked:
	}
	return []Sentence{lost, {Before: "The scope is then blocked until an operator has checked what the holder left behind."}}
}

// describeCause returns the words before the time of the loss.
func (l Loss) describeCause() string {
	node, holder := l.Lease.Node, l.Lease.Holder
	switch l.Cause {
	case CauseRevoked:
		return fmt.Sprintf("Node %s was revoked, so %s loses its lease at ", node, holder)
	case CauseUnconfirmed:
		return fmt.Sprintf("If node %s does not confirm that %s has stopped, the lease ends at ", node, holder)
	case CauseSilence:
	}
	return fmt.Sprintf("If node %s stays silent, %s loses its lease at ", node, holder)
}

// DescribeOutcome says what happens to the job, and when.
func (j Job) DescribeOutcome() []Sentence {
	job := "The job "
	if j.IsEstimate {
		job = "The job probably "
	}
	waitEnd := j.Waiter.WaitUntil
	switch j.Outcome {
	case Starts:
		return []Sentence{{job + "starts at ", j.At, "."}}
	case TimesOut:
		return []Sentence{{job + "fails at ", j.At, ", because its wait ends first."}}
	case Rejected:
		return j.describeRejection()
	case Unknown:
	}
	out := []Sentence{{Before: "The start of the job is not known" + j.describeUnknownCause() + "."}}
	if limit := j.findHoldersLimit(); !limit.IsZero() {
		out = append(out, Sentence{"The present holder's lease ends at ", limit, " at the latest."})
	}
	if !j.RejectsAt.IsZero() {
		out = append(out, Sentence{"If it still waits at ", j.RejectsAt, ", it is rejected, unless it has --patient."})
	}
	return append(out, Sentence{"Its wait ends at ", waitEnd, "."})
}

// findHoldersLimit returns when the last running job has to end. It is zero if one of them has no such time.
func (j Job) findHoldersLimit() (limit time.Time) {
	for _, o := range j.Obstacles {
		if !o.isRunningJob() {
			continue
		}
		if o.Lease.MaxUntil.IsZero() {
			return time.Time{}
		}
		limit = clock.PickLater(limit, o.Lease.MaxUntil)
	}
	return limit
}

func (j Job) describeUnknownCause() string {
	hasOpenEnd := func(o Obstacle) bool { return o.isRunningJob() && o.Until.IsZero() }
	awaitsRunningJob := slices.ContainsFunc(j.Obstacles, hasOpenEnd)
	switch {
	case j.hasBothModesAhead:
		return ": both shared and ordinary jobs go before it"
	case len(j.Waiter.ScopeRequests) > 1:
		return ": it needs several scopes at once"
	case awaitsRunningJob && j.isUsualKnown:
		return ": a holder takes longer than usual"
	case awaitsRunningJob:
		return ": too few jobs have run here to say how long they take"
	case j.Ahead == 1:
		return ": 1 job is ahead of it"
	case j.Ahead > 1:
		return fmt.Sprintf(": %d jobs are ahead of it", j.Ahead)
	}
	return ""
}
