package forecast

import (
	"slices"
	"time"

	"github.com/forgeyard/concurrency/authority/internal/generic/timeorder"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/waitqueue"
)

// startTime is what is known of the time at which a job gets its scope.
type startTime struct {
	earliest time.Time // whatever running jobs do
	likely   time.Time // never before earliest

	isEstimate    bool // likely depends on how long jobs usually take
	isUnknown     bool // likely says nothing
	needsOperator bool // it does not start unless somebody acts
}

func (t startTime) isCertainlyAfter(at time.Time) bool {
	return t.needsOperator || !t.earliest.Before(at)
}

func (t *startTime) delayTo(at time.Time) {
	t.earliest = timeorder.PickLater(t.earliest, at)
	t.likely = timeorder.PickLater(t.likely, at)
}

// await delays the start until o has ended.
func (t *startTime) await(o Obstacle) {
	switch {
	case o.Loss != nil:
		t.awaitLoss(*o.Loss)
	case o.Until.IsZero() && o.rejectsJobs():
		t.needsOperator = true
	case o.Until.IsZero():
		t.isUnknown = true
	case o.isRunningJob():
		t.likely = timeorder.PickLater(t.likely, o.Until)
		t.isEstimate = true
	default:
		t.delayTo(o.Until)
	}
}

func (t *startTime) awaitLoss(loss Loss) {
	t.delayTo(loss.earliestEnd)
	switch loss.Aftermath {
	case AftermathOpen:
	case AftermathTimed:
		t.delayTo(loss.DecidedAt)
	case AftermathReset:
		t.isUnknown = true
	case AftermathBlocked:
		t.needsOperator = true
	}
}

// skipPlanned moves the start behind each obstacle that begins before it.
func (t *startTime) skipPlanned(obstacles []Obstacle) {
	planned := slices.DeleteFunc(slices.Clone(obstacles), func(o Obstacle) bool { return !o.isPlanned() })
	slices.SortStableFunc(planned, func(a, b Obstacle) int { return a.From.Compare(b.From) })
	for _, o := range planned {
		if !t.earliest.Before(o.From) {
			t.await(o)
		} else if !t.likely.Before(o.From) {
			t.awaitProbably(o)
		}
	}
}

// awaitProbably is await for an obstacle that the job meets only if others take their usual time.
func (t *startTime) awaitProbably(o Obstacle) {
	met := *t
	met.await(o)
	t.likely = met.likely
	t.isUnknown = met.isUnknown
	if met.needsOperator {
		t.likely = t.likely.Add(lease.MaxWait)
	}
}

// findStart takes the obstacles that have begun, and the jobs ahead.
func (s Scope) findStart(j Job) startTime {
	t := startTime{earliest: s.in.Rules.Now, likely: s.in.Rules.Now}
	var holders []Obstacle
	for _, o := range j.Obstacles {
		switch {
		case o.isPlanned():
		case o.Lease != nil && s.in.Policy.Slots() > 1:
			holders = append(holders, o)
		default:
			t.await(o)
		}
	}
	t.awaitAnyHolder(holders)
	if j.Ahead > 0 {
		turns := j.Ahead / max(s.in.Policy.Slots(), 1)
		t.likely = t.likely.Add(time.Duration(turns) * s.in.Usual)
		t.isEstimate = true
		t.isUnknown = t.isUnknown || s.in.Usual == 0
	}
	return t
}

// awaitAnyHolder is for a scope with a capacity, where the first holder that ends may make room.
func (t *startTime) awaitAnyHolder(holders []Obstacle) {
	if len(holders) == 0 {
		return
	}
	running := slices.DeleteFunc(slices.Clone(holders), func(o Obstacle) bool { return !o.isRunningJob() })
	if len(running) > 0 {
		holders = running
	}
	t.await(slices.MinFunc(holders, func(a, b Obstacle) int { return a.Until.Compare(b.Until) }))
}

func (s Scope) hasSharedHolder() bool {
	return slices.ContainsFunc(s.Obstacles, func(o Obstacle) bool { return o.Lease != nil && o.Lease.IsShared() })
}

// listObstaclesOf leaves out what does not apply to w, such as its own keep, or a freeze that it overrides.
func (s Scope) listObstaclesOf(w waitqueue.Waiter, isBehindOthers bool) []Obstacle {
	ask := waitqueue.Ask{Units: 1}
	if at := slices.Index(w.Scopes(), s.in.Record.Scope); at >= 0 {
		ask = w.Asks[at]
	}
	held, reserved := s.countUnits(ask)
	slots := s.in.Policy.Slots()
	waitsForHolders := isBehindOthers || ask.Units+held > slots
	waitsForReserved := ask.Units+reserved > slots || !waitsForHolders && ask.Units+held+reserved > slots
	mayPassSilentHolder := slots > 1 && (!waitsForHolders || slices.ContainsFunc(s.Obstacles, Obstacle.isRunningJob))

	var out []Obstacle
	for _, o := range s.Obstacles {
		applies := true
		switch {
		case o.isPlanned() && o.Reservation.ID == ask.Reservation: // the job waits until its own reservation begins
			o = Obstacle{Kind: Reserved, Until: o.From, Reservation: o.Reservation}
		case o.isPlanned() && o.From.After(w.WaitUntil):
			applies = false
		case o.Kind == Frozen:
			applies = ask.Override == ""
		case o.Kind == Reserved:
			applies = o.Reservation.ID != ask.Reservation && waitsForReserved
		case o.Loss != nil && o.Loss.Aftermath != AftermathOpen && mayPassSilentHolder:
			o.From = o.Loss.EndsAt
		case o.Lease != nil:
			runsBeside := w.Options.Shared && o.Lease.IsShared() && !isBehindOthers
			applies = waitsForHolders && o.Lease.Units() > 0 && !runsBeside && !o.Lease.KeptFor(w.Lineage)
		}
		if applies {
			out = append(out, o)
		}
	}
	return out
}

// countUnits returns the units that are held, and those that are reserved for others than ask.
func (s Scope) countUnits(ask waitqueue.Ask) (held, reserved int) {
	for _, o := range s.Obstacles {
		switch {
		case o.Lease != nil:
			held += o.Lease.Units()
		case o.Kind == Reserved && o.Reservation.ID != ask.Reservation:
			reserved += o.Reservation.Units
		}
	}
	return held, reserved
}
