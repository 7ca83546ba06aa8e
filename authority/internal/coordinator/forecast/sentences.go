package forecast

import (
	"fmt"
	"slices"
	"time"

	"github.com/forgeyard/concurrency/authority/internal/coordinator"
	"github.com/forgeyard/concurrency/shared/moment"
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
	return s.Before + moment.Format(s.At.UTC()) + s.After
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
func (s Scope) Describe() []Sentence {
	out := describeObstacles(s.Obstacles)
	if opens := s.OpensAt(); !opens.IsZero() && s.in.Block != nil && opens.After(s.in.Block.Until) {
		out = append(out, Sentence{"So it stays closed until ", opens, "."})
	}
	return out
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
		return []Sentence{planned, {"That ends at ", r.ExpiresAt, "."}}
	case o.Until.IsZero():
		return []Sentence{{Before: "The scope is " + state + " until an operator lifts that."}}
	}
	return []Sentence{{"The scope is " + state + " until ", o.Until, "."}}
}

// Describe says when the holder loses its lease, and what then becomes of the scope.
func (l Loss) Describe() []Sentence {
	lost := Sentence{fmt.Sprintf("If node %s stays silent, %s loses its lease at ", l.Lease.Node, l.Lease.Holder), l.EndsAt, "."}
	switch l.Aftermath {
	case AftermathOpen:
		if l.earliestEnd.Before(l.EndsAt) {
			return []Sentence{lost, {Before: "That blocks nothing, and a new request can end the lease sooner."}}
		}
		return []Sentence{lost, {Before: "That blocks nothing."}}
	case AftermathReset:
		return []Sentence{lost, {Before: "The scope is then blocked until it has been reset."}}
	case AftermathTimed:
		return []Sentence{lost, {"The scope is then blocked, and the block ends by itself at ", l.DecidedAt, "."}}
	case AftermathBlocked:
	}
	return []Sentence{lost, {Before: "The scope is then blocked until an operator has checked what the holder left behind."}}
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
		if !j.IsEstimate {
			return []Sentence{{"The job is rejected at ", j.At, ", unless it has --patient."}}
		}
		return []Sentence{{"The job is probably rejected at ", j.At, ", unless it has --patient."}}
	case Unknown:
	}
	out := []Sentence{{Before: "Its start is not known" + j.describeUnknownCause() + "."}}
	if !j.RejectsAt.IsZero() {
		out = append(out, Sentence{"If it still waits at ", j.RejectsAt, ", it is rejected, unless it has --patient."})
	}
	return append(out, Sentence{"Its wait ends at ", waitEnd, "."})
}

func (j Job) describeUnknownCause() string {
	hasOpenEnd := func(o Obstacle) bool { return o.isRunningJob() && o.Until.IsZero() }
	awaitsRunningJob := slices.ContainsFunc(j.Obstacles, hasOpenEnd)
	switch {
	case j.hasBothModesAhead:
		return ": both shared and ordinary jobs go before it"
	case len(j.Waiter.Asks) > 1:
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
