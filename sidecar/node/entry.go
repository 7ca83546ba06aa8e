package node

import (
	"cmp"
	"math"
	"time"

	"github.com/forgeyard/concurrency/shared/boottime"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// Trust says how long the session is relied on. It holds for all leases of the session together, so
// a heartbeat changes this value and no hold.
type Trust struct {
	UncertainAt boottime.Instant // no new effect starts from here on
	Deadline    boottime.Instant // everything is cut
	KillGrace   time.Duration
	Doubt       ownership.Reason // why the session is uncertain; empty: it is not
	Detail      string           // explains Doubt

	Grace time.Duration    // after the deadline, for suspended holds; zero: the authority cannot resume it
	Since boottime.Instant // when the doubt began; zero: there is none, or no grace is configured
}

// Entry is a hold as the gate stores it.
type Entry struct {
	Term    ownership.Term
	Renewed bool             // its deadlines come from the Trust, not from Term
	Limit   boottime.Instant // its latest deadline; zero: none

	Pausable bool // it can be suspended: its caller pauses its work, or has asked for the grace
	Restored bool // its lease is from the previous process
}

// Under returns the term of the hold under the trust of its session.
func (e *Entry) Under(trust *Trust) ownership.Term {
	t := e.Term
	if !e.Renewed {
		return t
	}
	t.Deadline = trust.Deadline
	if e.Limit != 0 {
		t.Deadline = min(t.Deadline, e.Limit)
	}
	t.UncertainAt = min(trust.UncertainAt, t.Deadline)
	t.KillAt = t.Deadline.Add(-trust.KillGrace)
	if t.State == ownership.Owned && trust.Doubt != ownership.NoReason {
		t.State = ownership.Uncertain
		t.Reason = trust.Doubt
		t.Detail = trust.Detail
	}
	if e.Pausable {
		t.GraceUntil = e.graceEnd(trust)
		t.UncertainSince = trust.Since
	}
	return t
}

// graceEnd returns when a suspended hold would be lost, or zero if it is lost at its deadline.
func (e *Entry) graceEnd(trust *Trust) boottime.Instant {
	limit := cmp.Or(e.Limit, math.MaxInt64)
	end := min(trust.Deadline.Add(trust.Grace), limit)
	if end <= trust.Deadline {
		return 0
	}
	return end
}
