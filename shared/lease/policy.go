package lease

import (
	"errors"
	"fmt"
	"strings"
	"time"
)

// OnUncleanEnd says what becomes of a scope whose lease ended without proof
// that its effects stopped (DESIGN 3, ScopePolicy; I6).
type OnUncleanEnd string

const (
	ReconcileAfter OnUncleanEnd = "reconcile" // block until an operator has reconciled the scope
	FreeAfter      OnUncleanEnd = "free"      // grant on: the holder's effects are fenced or harmless
	CleanAfter     OnUncleanEnd = "clean"     // run the reset hook under a new lease
)

// ReopenCovers says which endings of a job block a scope, and get the time of Policy.ReopenAfter. If no rule states
// it, an interrupted job of `forgeyard run` or `forgeyard acquire` does, but no other holder and no lost runner.
type ReopenCovers string

const (
	CoversInterruptions ReopenCovers = "interruptions" // each cancel, crash and lost runner, of any holder
	CoversConnections   ReopenCovers = "connections"   // only an unknown outcome
)

// ResetHook says what the nodes have declared about the reset hook of a scope.
type ResetHook string

const (
	NoResetHook ResetHook = ""
	PlainHook   ResetHook = "plain"   // a failed reset is final
	HealingHook ResetHook = "healing" // a failed reset is retried, and the idle scope is checked
)

// Requirement says what kind of coordination a scope needs.
type Requirement string

const (
	None       Requirement = "none"
	Optimistic Requirement = "optimistic"
	Exclusive  Requirement = "exclusive"
	Capacity   Requirement = "capacity"
)

// Mode says what becomes of a request for a scope that is busy (DESIGN 3, Group
// modes).
type Mode string

const (
	ModeAllowParallel  Mode = "allow-parallel"  // nobody waits for anybody
	ModeQueue          Mode = "queue"           // wait in the queue
	ModeCancelPrevious Mode = "cancel-previous" // supersede the requests that allow it, then proceed
	ModeRejectNew      Mode = "reject-new"      // refuse at once
	ModeLatest         Mode = "latest"          // let the holder finish, and replace the waiters
)

func Modes() []Mode {
	return []Mode{ModeQueue, ModeCancelPrevious, ModeRejectNew, ModeAllowParallel, ModeLatest}
}

// ModeNames lists all modes for a message or a help text: "queue, cancel-previous, ... or latest".
func ModeNames() string {
	var names []string
	for _, m := range Modes() {
		names = append(names, string(m))
	}
	last := len(names) - 1
	return strings.Join(names[:last], ", ") + " or " + names[last]
}

// Policy is the settings for one scope: per kind, overridable per name pattern,
// in the authority's configuration.
type Policy struct {
	// Version is the version of the configuration that the policy came from.
	Version     uint64        `json:"version"`
	Requirement Requirement   `json:"requirement"`
	MinTTL      time.Duration `json:"min_ttl"`
	MaxTTL      time.Duration `json:"max_ttl"`
	// LockDelay is the time that passes between the expiry of a lease and the next grant. A quiescence receipt
	// waives it.
	LockDelay time.Duration `json:"lock_delay"`
	// ClaimTimeout is the time after which a grant that nobody has claimed ends.
	ClaimTimeout time.Duration `json:"claim_timeout"`
	// MaxHold limits how long one lease holds the scope. Zero means no limit.
	MaxHold time.Duration `json:"max_hold"`
	// MaxKeep limits one keep. It may be zero, so read it through LongestKeep.
	MaxKeep      time.Duration `json:"max_keep,omitempty"`
	OnUncleanEnd OnUncleanEnd  `json:"on_unclean_end"`
	Supersedable bool          `json:"supersedable"`
	// ConfirmEach lets a sidecar send an effect only after the authority has recorded it under a live lease (DESIGN
	// 2, "confirm: per-effect").
	ConfirmEach bool `json:"confirm_each"`
	// ConfinedOnly refuses work whose job is not confined to its sidecar.
	ConfinedOnly bool `json:"confined_only,omitempty"`
	// AllowCheck lets `forgeyard run --check` reopen the scope.
	AllowCheck bool `json:"allow_check,omitempty"`
	// OnlyOperatorsReopen keeps nodes from reconciling the scope, whoever asks them. It overrides AllowCheck.
	OnlyOperatorsReopen bool `json:"only_operators_reopen,omitempty"`
	// SupersedeCleanup lets a superseded holder send writes until it releases.
	SupersedeCleanup bool `json:"supersede_cleanup,omitempty"`
	// ResetHook comes from the nodes, not from the configuration. It is set only under CleanAfter.
	ResetHook ResetHook `json:"-"`
	// ResetsFreeScope says that the scope is free only by its kind, and that a node has a hook for it. See forEndOf.
	ResetsFreeScope bool `json:"-"`
	// IsListedDevice says that the scope is a device, and that the valid scopes of its tenant list it.
	IsListedDevice bool `json:"-"`
	// IsListedByName says that an entry without a wildcard lists that device.
	IsListedByName bool `json:"-"`
	// Delegate is how long a node keeps an unused delegation. If it is zero, a node gets none. See AllowsDelegation.
	Delegate time.Duration `json:"delegate,omitempty"`

	// Capacity is the number of units under the requirement capacity, and otherwise zero. Read it through Slots.
	Capacity int `json:"capacity"`
	// Mode is the default mode of a request.
	Mode Mode `json:"mode"`
	// SupersedeTimeout is the time after which a superseded lease is ended early.
	SupersedeTimeout time.Duration `json:"supersede_timeout"`
	// QueueLimit is the number of requests that may wait. A further one is refused.
	QueueLimit int `json:"queue_limit"`
	// WaitTimeout is the default wait of a request, and also its maximum.
	WaitTimeout time.Duration `json:"wait_timeout"`
	// MaxPriority is the highest priority that a request may name.
	MaxPriority int `json:"max_priority"`
	// PassFor is how long requests for this scope alone may pass a waiting request for several scopes.
	PassFor time.Duration `json:"pass_for,omitempty"`

	// HardReservations makes a reservation close its time to other leases.
	HardReservations bool `json:"hard_reservations"`
	// Overbook is the number of units that may be reserved above the slots.
	Overbook int `json:"overbook"`
	// MaxReservation is the longest time that one reservation may take.
	MaxReservation time.Duration `json:"max_reservation"`

	// ForceReleasePeople is the number of operators that a force release needs. Zero means one.
	ForceReleasePeople int `json:"force_release_people,omitempty"`
	// SecondPersonWithin is the time that the second operator has to agree. Zero means DefaultSecondPersonWithin.
	SecondPersonWithin time.Duration `json:"second_person_within,omitempty"`

	// ReopenAfter is how long remote work can outlast its job. Zero means unknown. See AllowsTimedBlocks.
	ReopenAfter time.Duration `json:"reopen_after,omitempty"`
	// ReopenCovers is empty unless a rule states it.
	ReopenCovers ReopenCovers `json:"reopen_covers,omitempty"`
}

// Slots is how many units of the scope can be held at once; zero where nobody
// holds it.
func (p Policy) Slots() int {
	switch p.Requirement {
	case Exclusive:
		return 1
	case Capacity:
		return p.Capacity
	case None, Optimistic:
	}
	return 0
}

// Operation is what a request is about to do, in a word of the platform: deploy,
// rollback, plan. Empty means that nobody said.
type Operation string

// The operations that are never superseded, whatever a policy says: stopping one halfway is worse
// than finishing it (DESIGN 3, Group modes; FC-32).
const (
	OpRollback  Operation = "rollback"
	OpDestroy   Operation = "destroy"
	OpPublish   Operation = "publish"
	OpMigration Operation = "migration"
)

// Final reports whether the operation is never superseded by a newer one. Case does not matter:
// users type it.
func (o Operation) Final() bool {
	switch Operation(strings.ToLower(string(o))) {
	case OpRollback, OpDestroy, OpPublish, OpMigration:
		return true
	}
	return false
}

// RollsBack reports whether the operation is a rollback, which may have a lower ordinal than one
// that has succeeded.
func (o Operation) RollsBack() bool { return strings.EqualFold(string(o), string(OpRollback)) }

// The lowest ttl and the lowest margin that a Budget may have (DESIGN 4).
const (
	TTLFloor    = 2 * time.Second
	MarginFloor = 500 * time.Millisecond
)

// Budget holds the timeouts that apply when a session gets no heartbeat through (DESIGN 4.6-4.7). All of it
// together is the safety argument, so Validate checks the relations.
type Budget struct {
	TTL            time.Duration // the authority counts the session as alive for this long
	Interval       time.Duration // between heartbeats
	UncertainAfter time.Duration // without confirmation: no new effect starts
	KillGrace      time.Duration // between TERM and the hard deadline
	Margin         time.Duration // the hard deadline is this long before the authority's
	LockDelay      time.Duration // the authority waits this long after its own deadline
}

// DefaultBudget returns the timeouts that apply unless others are configured (DESIGN 4).
func DefaultBudget() Budget {
	return Budget{
		TTL:            15 * time.Second,
		Interval:       3 * time.Second,
		UncertainAfter: 9 * time.Second,
		KillGrace:      3 * time.Second,
		Margin:         time.Second,
		LockDelay:      2500 * time.Millisecond,
	}
}

// HardDeadline is the time from sending the last successful heartbeat until the sidecar kills
// processes and closes connections.
func (b Budget) HardDeadline() time.Duration { return b.TTL - b.Margin }

// Validate joins every broken relation, each with both values.
func (b Budget) Validate() error {
	var errs []error
	demand := func(ok bool, format string, args ...any) {
		if !ok {
			errs = append(errs, fmt.Errorf(format, args...))
		}
	}
	demand(b.TTL >= TTLFloor, "ttl %s: must be at least %s", b.TTL, TTLFloor)
	demand(b.Interval > 0, "interval %s: must be above 0", b.Interval)
	demand(b.KillGrace >= 0, "kill_grace %s: must not be negative", b.KillGrace)
	demand(b.Interval < b.UncertainAfter, "interval %s: must be below uncertain_after %s", b.Interval, b.UncertainAfter)
	demand(b.UncertainAfter+b.KillGrace < b.HardDeadline(),
		"uncertain_after %s + kill_grace %s: must be below ttl - margin = %s", b.UncertainAfter, b.KillGrace, b.HardDeadline())
	demand(b.Margin >= MarginFloor, "margin %s: must be at least %s", b.Margin, MarginFloor)
	need := MarginFloor + b.TTL/5
	demand(b.Margin+b.LockDelay >= need,
		"margin %s + lock_delay %s: must be at least 500ms + ttl/5 = %s", b.Margin, b.LockDelay, need)
	return errors.Join(errs...)
}
