package ownership

import (
	"time"

	"github.com/forgeyard/concurrency/shared/boottime"
	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/lease"
)

// Timing is the part of the session's budget that a hold needs.
//
// Deprecated: Use node.Config.Budget.
type Timing struct {
	TTL            time.Duration
	UncertainAfter time.Duration
	KillGrace      time.Duration
	Margin         time.Duration
}

// TimingOf returns the Timing of a budget.
//
// Deprecated: Use node.Config.Budget.
func TimingOf(b lease.Budget) Timing {
	return Timing{TTL: b.TTL, UncertainAfter: b.UncertainAfter, KillGrace: b.KillGrace, Margin: b.Margin}
}

// Machine is one hold. It is a value: Step returns the next one.
//
// Deprecated: Use node.Node.
type Machine struct {
	Term           Term
	Timing         Timing
	Claimed        bool             // the authority acknowledged the claim
	distrustBefore boottime.Instant // confirmations sent before this instant prove nothing
	// CallerLeft: the caller died; what remains is settling and releasing.
	CallerLeft bool
	cut        bool // Releasing: what had not settled by the hard deadline was cut
}

// EventKind names an event; it is the column of the transition table.
//
// Deprecated: Use node.Event.
type EventKind string

// The events.
//
// Deprecated: Use node.Event.
const (
	EvGranted    EventKind = "granted"     // a response or a set names a lease for this hold
	EvBusy       EventKind = "busy"        // another holder has the scope
	EvUndecided  EventKind = "undecided"   // the attempt had no final result: retry
	EvRetry      EventKind = "retry"       // it is time for the next attempt
	EvRefused    EventKind = "refused"     // the request ended without a grant
	EvConfirmed  EventKind = "confirmed"   // claim, heartbeat, set or renewal, with a duration
	EvTick       EventKind = "tick"        // time passed
	EvClock      EventKind = "clock-event" // the machine slept, a clock was stepped
	EvDropped    EventKind = "dropped"     // the authority says that the lease is not ours any more
	EvBounded    EventKind = "bounded"     // the authority sets the end of the lease, or names a newer holder
	EvSettle     EventKind = "settle"      // the caller asks that no effect starts any more
	EvRelease    EventKind = "release"     // the caller asks
	EvCleaning   EventKind = "cleaning"    // everything is settled; the reset hook comes before the release
	EvCallerGone EventKind = "caller-gone" // the caller's stream or process ended
	EvReleased   EventKind = "released"    // the authority acknowledged the release
)

// Event is what happened. Only the fields of its kind count.
//
// Deprecated: Use node.Event.
type Event struct {
	Kind      EventKind
	Now       boottime.Instant
	Lease     string           // EvGranted
	Epoch     epoch.Epoch      // EvGranted
	Confirm   bool             // EvGranted: the lease's effects are confirmed one by one
	Grant     Grant            // EvGranted
	SentAt    boottime.Instant // EvConfirmed: before the request that is answered was sent
	Remaining time.Duration    // EvConfirmed: of the session
	Reason    Reason           // EvRefused, EvDropped; of EvRelease, EvCallerGone and EvReleased when it is not the usual one
	Detail    string           // EvGranted: why it is limited; EvRefused, EvDropped, EvClock, EvRelease, EvCallerGone; EvBounded: why the lease ends
	Successor *lease.Summary   // EvBusy, EvDropped, EvRefused
	Place     *Place           // EvBusy
	EndsAt    boottime.Instant // EvBounded, EvConfirmed; zero: the lease has no end of its own
	By        string           // EvBounded: the newer holder
}

// Action is what the caller must do after a step.
//
// Deprecated: Use node.Work.
type Action string

// The actions.
//
// Deprecated: Use node.Work.
const (
	DoAcquire Action = "acquire" // send the request again
	DoClaim   Action = "claim"
	DoCut     Action = "cut"     // end everything in flight, then settle
	DoRetire  Action = "retire"  // wait for quiescence, settle, send the release
	DoForget  Action = "forget"  // the hold has reached its end
	DoPublish Action = "publish" // the term changed
)

// Deadline is the next instant at which a Tick changes something; false when
// there is none.
func (m Machine) Deadline() (boottime.Instant, bool) {
	switch m.Term.State {
	case Owned:
		return m.Term.UncertainAt, true
	case Uncertain:
		return m.Term.Deadline, true
	case Releasing:
		return m.Term.Deadline, !m.cut && m.Term.Deadline != 0
	case Unowned, Acquiring, Waiting, Reconciling, Lost:
	}
	return 0, false
}

// Final reports whether no event changes the state any more.
func (m Machine) Final() bool { return m.Term.State == Lost || m.Term.State == Unowned }

// New returns a hold that is about to be asked for.
//
// Deprecated: Use node.Start.
func New(t Term, timing Timing) Machine {
	t.State = Acquiring
	return Machine{Term: t, Timing: timing}
}

// Restore returns a hold of a previous process of this node: Uncertain until the
// authority confirms it (DESIGN 6.3). Deadlines are those that were last
// durable.
//
// Deprecated: Use node.New.
func Restore(t Term, timing Timing, now boottime.Instant) Machine {
	t.State, t.Reason = Uncertain, Restarted
	t.UncertainAt = 0
	return Machine{Term: t, Timing: timing, Claimed: true, distrustBefore: now}
}

// Join returns another hold on the same lease, for its own operation (DESIGN 3,
// Request 6): it has what m has, under a key of its own.
func (m Machine) Join(key Key, holder lease.Holder) Machine {
	m.Term.Key, m.Term.Holder = key, holder
	return m
}

// extendDeadlines moves the deadlines of a claimed hold, never back. remaining is what the
// authority still grants, counted from sentAt. An end of the lease's own is known
// before: it bounds the deadline and makes nothing uncertain.
func (m Machine) extendDeadlines(sentAt boottime.Instant, remaining time.Duration, ends boottime.Instant) Machine {
	if remaining > m.Timing.TTL {
		remaining = m.Timing.TTL
	}
	hard := sentAt.Add(remaining - m.Timing.Margin)
	uncertain := sentAt.Add(remaining - m.Timing.TTL + m.Timing.UncertainAfter)
	if ends != 0 {
		hard = min(hard, ends.Add(-m.Timing.Margin))
	}
	if hard > m.Term.Deadline {
		m.Term.Deadline, m.Term.KillAt = hard, hard.Add(-m.Timing.KillGrace)
	}
	m.Term.UncertainAt = min(max(m.Term.UncertainAt, uncertain), m.Term.Deadline)
	return m
}
