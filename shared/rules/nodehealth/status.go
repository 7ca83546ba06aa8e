package nodehealth

import (
	"cmp"
	"slices"
	"time"

	"github.com/forgeyard/concurrency/shared/lease"
)

// Condition is the health of a node in one word.
type Condition string

// The conditions. The first one that applies counts. A period with the cause Failover counts for none.
const (
	Stopped     Condition = "stopped"      // it has no session: it was stopped cleanly, revoked, or never connected
	Silent      Condition = "silent"       // its session has expired
	Uncertain   Condition = "uncertain"    // its last renewal is so old that it lets no new call leave
	DiskFull    Condition = "disk-full"    // the disk of its data directory has no space left
	DiskFailing Condition = "disk-failing" // writes to that disk fail or hang
	WrongClock  Condition = "wrong-clock"  // its clock is so far ahead or behind that its commands are rejected
	Crashed     Condition = "crashed"      // it had a Restart just now, or several within the Window
	Stalled     Condition = "stalled"      // like Crashed, if the last Restart was after a stall
	Rebooted    Condition = "rebooted"     // like Crashed, if the last Restart was after a reboot
	Flapping    Condition = "flapping"     // it was uncertain more than once within the Window. Steps of its clock do not count
	Slow        Condition = "slow"         // its renewals use up much of the time until it is uncertain
	Recovered   Condition = "recovered"    // it was uncertain once, or had one Restart, within the Window
	Well        Condition = "well"
)

// CannotRunJobs follows WrongClock. The last confined job of the node could not start, or a second sidecar has its identity.
const CannotRunJobs Condition = "cannot-run-jobs"

// StoreFails replaces Silent and Uncertain while the store of the authority may be what keeps the node from renewing.
const StoreFails Condition = "store-fails"

// Reconnecting replaces Silent and Uncertain until a node has had time to renew after a stall or the start of the replica.
const Reconnecting Condition = "reconnecting"

// Conditions returns all conditions, the worst first.
func Conditions() []Condition {
	return []Condition{
		Silent, Uncertain, DiskFull, DiskFailing, WrongClock, CannotRunJobs, Crashed, Stalled, Rebooted,
		Flapping, Slow, Recovered, StoreFails, Reconnecting, Well, Stopped,
	}
}

// Compare orders conditions, the worst first.
func (c Condition) Compare(o Condition) int {
	return cmp.Compare(slices.Index(Conditions(), c), slices.Index(Conditions(), o))
}

// Unwell reports whether an operator may want to check the node.
func (c Condition) Unwell() bool { return c != Well && c != Stopped && !c.IsOfAuthority() }

// IsOfAuthority reports whether the node does not renew, and the authority may be the cause.
func (c Condition) IsOfAuthority() bool { return c == StoreFails || c == Reconnecting }

// Status is the health of a node at one moment. Uncertain has only the periods of the Window, and
// UncertainAfter is an estimate if the node has not reported.
type Status struct {
	Health
	Condition  Condition
	RenewedAgo time.Duration // zero for a node that is Stopped
	Fault      Fault         // zero for a node that is Stopped; an Uncertain or Silent one keeps its last
	Outages    []Outage      // that explain its periods with the cause SharedOutage, the oldest first. Assess finds none
}

// Outage is a time in which most nodes could not reach the authority. It is the same for all that have shared it.
type Outage struct{ Start, End time.Time }

// Assess returns the status of a node at now, by the store's clock. s is its session, or the zero
// value if it has none.
func (h Health) Assess(s lease.Session, now time.Time) Status {
	h.Uncertain = recentPeriods(h.Uncertain, now)
	h.Restarts = listRestartsWithin(h.Restarts, restartRetention, now)
	if s.ID == "" || s.End != lease.SessionOpen {
		return Status{Health: h, Condition: Stopped}
	}
	h.UncertainAfter = cmp.Or(h.UncertainAfter, s.TTL*3/5) // as in the default budget
	out := Status{Health: h, Condition: Well, RenewedAgo: max(now.Sub(s.ExpiresAt.Add(-s.TTL)), 0)}
	own := len(slices.DeleteFunc(slices.Clone(h.Uncertain), func(p Period) bool { return p.Cause.IsOfAuthority() }))
	harmful := len(slices.DeleteFunc(slices.Clone(h.Uncertain), func(p Period) bool { return p.Cause.IsOfAuthority() || p.isClockStep() }))
	out.Fault = h.findFault(now)
	switch {
	case out.RenewedAgo >= s.TTL:
		out.Condition = Silent
	case out.RenewedAgo >= h.UncertainAfter:
		out.Condition = Uncertain
	case out.Fault.Condition != "":
		out.Condition = out.Fault.Condition
	case harmful > 1:
		out.Condition = Flapping
	case h.Renewal.Slow(h.UncertainAfter):
		out.Condition = Slow
	case own > 0, len(listRestartsWithin(h.Restarts, Window, now)) > 0:
		out.Condition = Recovered
	}
	return out
}

// Slow reports whether the usual renewal takes a ninth of the time after which the node is
// uncertain, or the slowest a third of it. With the default budget that is 1 s and 3 s.
func (r Renewal) Slow(uncertainAfter time.Duration) bool {
	return r.Usual >= uncertainAfter/9 || r.Slowest >= uncertainAfter/3
}
