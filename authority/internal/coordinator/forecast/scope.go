package forecast

import (
	"cmp"
	"slices"
	"time"

	"github.com/forgeyard/concurrency/authority/internal/coordinator"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/reservation"
	"github.com/forgeyard/concurrency/shared/rules/waitqueue"
)

// Input is the records of one scope.
type Input struct {
	Rules  lease.Facts
	Policy lease.Policy // the one in force
	Record lease.Record
	// Pause is what is left of an expiry pause.
	Pause time.Duration
	// Block is the obstacle of a scope that is blocked or quarantined. It is nil for an open one.
	Block *Obstacle

	Held     []lease.Lease // the leases that have not ended, the oldest first
	Sessions map[string]lease.Session
	// Effects has at least the unresolved effects of the silent holders.
	Effects []lease.Evidence
	// Reservations has those that cover the scope, with freezes and drains.
	Reservations []reservation.Reservation
	// Queue has the first waiting requests, in their order.
	Queue []waitqueue.Waiter
	// Usual is how long a holder usually keeps the scope.
	Usual coordinator.Usual
}

// NeedsEffects reports whether a holder may be lost whose effects can prevent a timed block.
func (in Input) NeedsEffects() bool {
	return in.Policy.AllowsTimedBlocks() && slices.ContainsFunc(in.Held, func(l lease.Lease) bool {
		mayBeLost := IsSilent(in.Rules, l, in.Sessions) || isDraining(l, in.Sessions)
		return mayBeLost && !l.IsShared()
	})
}

// Kind says what an Obstacle is.
type Kind string

// The kinds that close a scope.
const (
	Quarantined  Kind = "quarantined"
	Blocked      Kind = "blocked" // until an operator has checked it
	TimedBlock   Kind = "timed-block"
	AwaitsReset  Kind = "awaits-reset"
	AwaitsReport Kind = "awaits-report"
	Frozen       Kind = "frozen"
	Drained      Kind = "drained"
	Reserved     Kind = "reserved"
	AwaitsSite   Kind = "awaits-site" // this site grants nothing in its domain
)

// The kinds of holders.
const (
	Draining Kind = "draining" // its lease was ended early, as by a revocation or a force release

	Held   Kind = "held"
	Shared Kind = "shared"
	Kept   Kind = "kept"
	Silent Kind = "silent" // the session of the holder has expired
)

// endsAtUnknownTime reports whether k closes a scope until something happens that needs no operator.
func (k Kind) endsAtUnknownTime() bool {
	return k == AwaitsReset || k == AwaitsReport || k == AwaitsSite
}

// Obstacle is one thing that keeps jobs from a scope.
type Obstacle struct {
	Kind Kind
	// From is zero unless the obstacle has not begun.
	From time.Time
	// Until is zero if the end is not known. For Held and Shared it is an estimate.
	Until time.Time

	Lease       *lease.Lease             // of a holder
	Loss        *Loss                    // with Silent, and with Draining unless the node is alive
	Reservation *reservation.Reservation // with Frozen, Drained and Reserved

	// unconfirmedLoss is set with Draining if the node is alive. That node usually confirms much sooner, so no
	// outcome of a job depends on it.
	unconfirmedLoss *Loss
	// isClaimed is true for a keep or a reservation that a waiting job can use up before its end.
	isClaimed bool
}

// rejectsJobs reports whether o ends the wait of a job without --patient.
func (o Obstacle) rejectsJobs() bool {
	return slices.Contains([]Kind{Quarantined, Blocked, Frozen, Drained}, o.Kind)
}

func (o Obstacle) isPlanned() bool { return !o.From.IsZero() }

func (o Obstacle) isRunningJob() bool { return o.Kind == Held || o.Kind == Shared }

// mayEndAnyTime reports whether o is a holder whose live node decides when it ends.
func (o Obstacle) mayEndAnyTime() bool { return o.isRunningJob() || o.unconfirmedLoss != nil }

// Scope is the forecast of a scope.
type Scope struct {
	// Obstacles has the block first, then the reservations by their start, and then the holders.
	Obstacles []Obstacle
	// Jobs has an entry for each request of Input.Queue, in the same order.
	Jobs []Job

	in Input
}

// Of returns the forecast of a scope, of its holders and of its waiting jobs.
func Of(in Input) Scope {
	s := Scope{in: in}
	s.Obstacles = slices.Concat(listClosures(in), listHolders(in))
	s.markClaimed()
	s.Jobs = s.forecastQueue()
	s.cutGrace()
	return s
}

// listClosures returns the obstacles of Of that are no holders.
func listClosures(in Input) []Obstacle {
	var out []Obstacle
	for _, stored := range in.Reservations {
		r := in.Rules.InEffect(stored)
		if r.State.Alive() {
			out = append(out, toObstacle(r))
		}
	}
	slices.SortStableFunc(out, func(a, b Obstacle) int { return a.Reservation.StartsAt.Compare(b.Reservation.StartsAt) })
	if in.Block != nil {
		out = slices.Insert(out, 0, *in.Block)
	}
	if in.Rules.CheckSiteMayGrant(in.Record.Scope.String(), false) != nil {
		out = append(out, Obstacle{Kind: AwaitsSite})
	}
	return out
}

func toObstacle(r reservation.Reservation) Obstacle {
	o := Obstacle{Until: r.ExpiresAt, Reservation: &r}
	switch r.Kind {
	case reservation.Freeze:
		o.Kind = Frozen
	case reservation.Drain:
		o.Kind = Drained
	case reservation.Units:
		o.Kind = Reserved
	}
	if r.State == reservation.Pending {
		o.From = r.StartsAt
	}
	return o
}

func listHolders(in Input) []Obstacle {
	out := make([]Obstacle, len(in.Held))
	for i := range in.Held {
		l := &in.Held[i]
		o := Obstacle{Kind: Held, Lease: l}
		switch {
		case l.IsKeep():
			o.Kind = Kept
			o.Until = l.MaxUntil
		case isDraining(*l, in.Sessions):
			o = newDrainingObstacle(in, l)
		case IsSilent(in.Rules, *l, in.Sessions):
			o.Kind = Silent
			o.Loss = forecastLoss(in, *l)
			o.Until = o.Loss.earliestEnd
		case l.IsShared():
			o.Kind = Shared
			o.Until = estimateEnd(in, *l)
		default:
			o.Until = estimateEnd(in, *l)
		}
		out[i] = o
	}
	slices.SortStableFunc(out, func(a, b Obstacle) int { return cmp.Compare(a.Lease.Epoch, b.Lease.Epoch) })
	return out
}

// estimateEnd returns the zero time if the holder takes longer than usual, or nothing is usual.
func estimateEnd(in Input, l lease.Lease) time.Time {
	end := l.AcquiredAt.Add(in.Usual.Median)
	if in.Usual.Median == 0 || end.Before(in.Rules.Now) {
		return time.Time{}
	}
	return end
}

// IsRoutine reports whether only running jobs are in the way.
func (s Scope) IsRoutine() bool { return areAllRunningJobs(s.Obstacles) }

func areAllRunningJobs(obstacles []Obstacle) bool {
	return !slices.ContainsFunc(obstacles, func(o Obstacle) bool { return !o.isRunningJob() })
}

// FirstLoss returns the loss that comes first, or nil if all holders have a live node.
func (s Scope) FirstLoss() (first *Loss) {
	for _, o := range s.Obstacles {
		if o.Loss != nil && (first == nil || o.Loss.EndsAt.Before(first.EndsAt)) {
			first = o.Loss
		}
	}
	return first
}

// LossOf returns the loss of a lease, or nil if its node is not silent.
func (s Scope) LossOf(leaseID string) *Loss {
	for _, o := range s.Obstacles {
		if o.Loss != nil && o.Lease.ID == leaseID {
			return o.Loss
		}
	}
	return nil
}

// OpensAt returns when the block, and all freezes and drains in force or without a gap after them, have ended. It is
// zero if there is none, or if one of them has no known end.
func (s Scope) OpensAt() (at time.Time) {
	for _, o := range s.Obstacles {
		closesForAll := o.Lease == nil && o.Kind != Reserved
		if !closesForAll || o.From.After(at) {
			continue
		}
		if o.Until.IsZero() {
			return time.Time{}
		}
		if o.Until.After(at) {
			at = o.Until
		}
	}
	return at
}
