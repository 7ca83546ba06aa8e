package gate

import (
	"time"

	"github.com/forgeyard/concurrency/shared/boottime"
	"github.com/forgeyard/concurrency/sidecar/node"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// Witness notices that a hypervisor has paused the machine, which boottime does not count. It must be safe for
// concurrent use.
type Witness interface {
	// Compare compares boottime with a clock outside the machine, and may raise an alarm. It blocks only for a moment.
	// If its reading has stalled, a pause may be unnoticed yet.
	Compare() (hasStalled bool)
	// AwaitReading waits a moment for a reading that has begun at since or later, and reports whether the stall is over.
	AwaitReading(since boottime.Instant) (isOver bool)
	// Missed returns node.Moment.Missed, and reads no clock.
	Missed() time.Duration
}

// SetWitness makes each check ask w. Call it before the gate is used.
func (g *Gate) SetWitness(w Witness) { g.witness = w }

// readWitness is for the moment before a decision. A reading from before a pause would let a write pass after it.
func (p Permit) readWitness() {
	g := p.gate
	if g.witness == nil || p.hold == nil || g.trust.Load().IgnoresWitness {
		return
	}
	if hasStalled := g.witness.Compare(); hasStalled {
		p.outlastStall()
	}
}

// outlastStall blocks until a pause before the call cannot let a write pass: the witness has read its clock, the
// authority has confirmed a later heartbeat, or the hold has ended.
func (p Permit) outlastStall() {
	g := p.gate
	since := g.clock.Boot()
	for !g.witness.AwaitReading(since) {
		isConfirmed := since.Before(g.trust.Load().RenewedAt)
		t, isKnown := g.currentTerm(p.hold)
		if isConfirmed || !isKnown || t.State == ownership.Lost {
			return
		}
	}
}

// hasOnlyAlarm reports whether a hold would be confirmed, were it not for an alarm.
func (g *Gate) hasOnlyAlarm(t *ownership.Term) bool {
	return t.State == ownership.Owned && g.clock.Boot().Before(t.UncertainAt)
}

// loadTrust adds an alarm that the keeper does not know yet, because a write can be faster than the keeper.
func (g *Gate) loadTrust() node.Trust {
	trust := *g.trust.Load()
	if g.witness != nil && !trust.IgnoresWitness && g.witness.Missed() != trust.Missed {
		trust.MayBePaused = true
	}
	return trust
}
