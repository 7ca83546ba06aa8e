package node

import (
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
	Detail      string           // of the doubt
}

// Entry is a hold as the gate stores it.
type Entry struct {
	Term    ownership.Term
	Renewed bool             // its instants are those of the Trust, not those of Term
	Limit   boottime.Instant // its latest deadline; zero: none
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
	t.UncertainAt, t.KillAt = min(trust.UncertainAt, t.Deadline), t.Deadline.Add(-trust.KillGrace)
	if t.State == ownership.Owned && trust.Doubt != ownership.NoReason {
		t.State, t.Reason, t.Detail = ownership.Uncertain, trust.Doubt, trust.Detail
	}
	return t
}
